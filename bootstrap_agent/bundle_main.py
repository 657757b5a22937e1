"""The bundle's entry point. The first run unpacks the bundle, because Python caches no bytecode for zip files."""

import atexit
import gc
import os
import shutil
import sys
import tempfile
import zipfile
from pathlib import Path

BUNDLE_ID = "@BUNDLE_ID@"  # filled in by the build, so that each version has its own folder


def unpack(archive: Path) -> Path:
    """Unpack the archive into a folder next to it, unless that folder exists. Return the folder.

    If nothing can be created next to the archive, unpack it into a temporary folder that is removed at exit.
    """
    folder = archive.with_name(f"{archive.stem}-{BUNDLE_ID}")
    if folder.is_dir():
        return folder

    try:
        staging = Path(tempfile.mkdtemp(prefix=".unpacking-", dir=archive.parent))
    except OSError:  # the archive's folder is read-only
        staging = folder = Path(tempfile.mkdtemp(prefix="etcd-aws-agent-"))
        atexit.register(shutil.rmtree, folder, ignore_errors=True)

    previous_umask = os.umask(0o022)  # any user may run the agent, whatever umask systemd has set
    with zipfile.ZipFile(archive) as bundle:
        bundle.extractall(staging)
    os.umask(previous_umask)

    if staging != folder:  # a temporary folder is used in place, without a rename
        staging.chmod(0o755)  # mkdtemp makes it private
        os.sync()  # a power cut must not leave empty files under the final name
        try:
            staging.rename(folder)
        except OSError:  # a concurrent run has created the folder
            shutil.rmtree(staging, ignore_errors=True)
    return folder


if __name__ == "__main__":
    # Otherwise botocore signs with the image's awscrt, in a version that was never tested with it.
    os.environ.setdefault("BOTO_DISABLE_CRT", "true")
    # When Python runs a zip file, sys.path[0] is that file.
    sys.path[0] = str(unpack(Path(sys.path[0]).absolute()) / "lib")
    gc.disable()  # imports create many objects and little garbage
    from etcd_aws_agent.__main__ import main

    gc.freeze()
    gc.enable()
    sys.exit(main())
