"""Builds the agent as one file that runs with the host's Python: `python -m bootstrap_agent.build OUTPUT`.

The build is reproducible. pip downloads the dependencies once, into the user's cache.
"""

import hashlib
import os
import re
import shutil
import subprocess
import sys
import tempfile
import tokenize
import zipfile
from collections.abc import Iterator
from itertools import accumulate, pairwise
from pathlib import Path

HERE = Path(__file__).resolve().parent
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "etcd-aws-agent"
EPOCH = (1980, 1, 1, 0, 0, 0)  # the earliest time that a zip file allows

SERVICES = ("autoscaling", "lambda", "s3", "secretsmanager", "ssm", "sts")
"""The services that the agent calls. botocore's files for all others would add 14 MB."""

# Data of other services, examples, waiters, time zones, and the wheels' scripts and metadata except for licenses.
_EXCLUDED_FILES = re.compile(
    rf"botocore/data/(?!({'|'.join(SERVICES)})/)[^/]+/|botocore/data/.*/(examples|waiters)-|dateutil/zoneinfo/"
    r"|[^/]+\.data/|[^/]+\.dist-info/(?!.*(LICENSE|NOTICE))"
)


def build(output: Path) -> Path:
    """Write the bundle, an executable zip file of the agent and its dependencies, to `output`. Return that path."""
    modules = (*_dependencies(), *_own_modules())
    files = dict(sorted((f"lib/{name}", content) for name, content in modules))

    # The bundle's ID is a digest of its files. It names the folder into which a host unpacks this version.
    digest = hashlib.sha256()
    for name, content in files.items():
        digest.update(f"{name}\0{len(content)}\0".encode() + content)
    entry_point = without_comments((HERE / "bundle_main.py").read_text(encoding="utf-8"))
    entry_point = entry_point.replace("@BUNDLE_ID@", digest.hexdigest()[:12])

    output.parent.mkdir(parents=True, exist_ok=True)
    temporary = output.with_name(f".{output.name}.{os.getpid()}")
    with temporary.open("wb") as file:
        file.write(b"#!/usr/bin/env python3\n")
        # Not compressed: zlib's output differs between machines, and hosts check this file's SHA-256.
        with zipfile.ZipFile(file, "w", zipfile.ZIP_STORED) as bundle:
            for name, content in {"__main__.py": entry_point.encode(), **files}.items():
                entry = zipfile.ZipInfo(name, EPOCH)
                entry.create_system = 3  # Unix. By default, zipfile records the system on which it runs
                entry.external_attr = 0o100644 << 16  # a regular file with mode 644
                bundle.writestr(entry, content)
    temporary.chmod(0o755)
    return temporary.replace(output)


def _own_modules() -> Iterator[tuple[str, bytes]]:
    """Yield the name and the code, without comments, of each of the agent's modules."""
    for path in (HERE / "etcd_aws_agent").rglob("*.py"):
        name = path.relative_to(HERE)
        # A stray file, such as "._run.py" or "run 2.py", would change the checksum, which replaces all members.
        is_importable = all(part.isidentifier() for part in name.with_suffix("").parts)
        if is_importable:
            code = without_comments(path.read_text(encoding="utf-8"))
            yield name.as_posix(), code.encode()


def without_comments(source: str) -> str:
    """Return the code without comments and empty lines, and with empty docstrings.

    If the bundle changes, the next deployment replaces all members. Editing a comment must not cause that.
    """
    lines = source.splitlines(keepends=True)
    # The offset at which each line begins. tokenize counts lines from 1, so index 0 is a filler.
    line_offsets = [0, 0, *accumulate(map(len, lines))]
    tokens = list(tokenize.generate_tokens(iter(lines).__next__))

    # Copy the source to the result, up to each token that is to be dropped, and then skip that token.
    result = ""
    copied_until = 0
    last_line_with_code = 0
    begins_statement = True  # whether the current token is the first of a statement
    for token, next_token in pairwise(tokens):
        start, end = (line_offsets[row] + column for row, column in (token.start, token.end))
        line_number = token.start[0]
        # NL is a line break that ends no statement. NEWLINE is one that does.
        is_empty_line = token.type == tokenize.NL and line_number > last_line_with_code
        ends_statement = next_token.type in {tokenize.NEWLINE, tokenize.COMMENT}
        is_docstring = token.type == tokenize.STRING and begins_statement and ends_statement

        if token.type == tokenize.COMMENT or is_empty_line:
            result += source[copied_until:start].rstrip(" ")
            copied_until = end
        elif is_docstring:
            result += source[copied_until:start] + '""'  # dropping it could leave its block empty
            copied_until = end

        is_code = token.type not in {tokenize.COMMENT, tokenize.NL}
        if is_code:
            begins_statement = token.type in {tokenize.NEWLINE, tokenize.INDENT, tokenize.DEDENT}
            last_line_with_code = token.end[0]
    return result + source[copied_until:]


def _dependencies() -> Iterator[tuple[str, bytes]]:
    """Yield the name and content of each file that the agent needs from its dependencies."""
    for wheel in _wheels().glob("*.whl"):
        with zipfile.ZipFile(wheel) as archive:
            for name in archive.namelist():
                if not _EXCLUDED_FILES.match(name):
                    yield name, archive.read(name)


def _wheels() -> Path:
    """Return a folder with the dependencies' wheels. pip downloads them the first time."""
    requirements = HERE / "requirements.txt"
    folder = CACHE / hashlib.sha256(requirements.read_bytes()).hexdigest()[:16]
    if folder.is_dir():
        wheel_count = len(list(folder.glob("*.whl")))
        if wheel_count == requirements.read_text(encoding="utf-8").count("=="):
            return folder
        shutil.rmtree(folder, ignore_errors=True)  # a cache cleaner can delete old files and leave their folder

    CACHE.mkdir(parents=True, exist_ok=True)
    staging = Path(tempfile.mkdtemp(prefix=".fetching-", dir=CACHE))
    try:
        subprocess.run(  # noqa: S603 - no input from outside
            [
                *(sys.executable, "-m", "pip", "download", "--quiet", "--disable-pip-version-check"),
                *("--no-deps", "--require-hashes", "--only-binary=:all:", "--python-version=3.9"),
                *(f"--requirement={requirements}", f"--dest={staging}"),
            ],
            check=True,
            stdout=2,  # the real stderr, even if sys.stderr has been replaced
        )
        staging.rename(folder)
    except OSError:
        if not folder.is_dir():  # if it exists, a concurrent build has created it
            raise
    finally:
        shutil.rmtree(staging, ignore_errors=True)
    return folder


if __name__ == "__main__":
    if len(sys.argv) != 2 or sys.argv[1].startswith("-"):  # noqa: PLR2004
        sys.exit("usage: python -m bootstrap_agent.build OUTPUT")
    print(build(Path(sys.argv[1])))  # noqa: T201
