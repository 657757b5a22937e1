"""The tests of each shipped source file can be found as CONTRIBUTING.md says."""

import re

from lab.paths import ROOT

MIRRORS = {
    "lambda_src/etcd_aws_cluster": ("tests/unit", "tests/contract"),
    "etcd_aws": ("tests/unit/command", "tests/contract/command"),
    "bootstrap_agent/etcd_aws_agent": ("tests/unit/agent", "tests/contract/agent"),
    "infra/etcd_aws_cdk": ("tests/infra", "tests/contract/infra"),
}


def mirrored_paths(module, test_folders):
    """Return where the module's own test file can be: in one of the folders, at its path within its package."""
    name = f"test_{module.stem.strip('_')}.py"
    return [folder / module.parent / name for folder in test_folders]


def sources_named_in_docstrings():
    sources = set()
    for path in (ROOT / "tests").rglob("test_*.py"):
        # Parsing whole files would take seconds.
        docstring = re.match(r'"""(.*?)"""', path.read_text("utf-8"), re.DOTALL)
        _, _, also_tested = docstring[1].partition("Also tests") if docstring else ("", "", "")
        sources.update(re.findall(r"[\w/]+\.py", also_tested))
    return sources


def test_each_source_file_has_tests_at_its_path_or_is_named_by_other_tests():
    named_sources = sources_named_in_docstrings()
    remedies = []
    for package, test_folders in MIRRORS.items():
        for source in (ROOT / package).rglob("*.py"):
            module = source.relative_to(ROOT / package)
            is_named = f"{package}/{module}" in named_sources
            test_paths = mirrored_paths(module, test_folders)
            has_own_tests = any((ROOT / path).exists() for path in test_paths)
            if module.name != "__init__.py" and not is_named and not has_own_tests:
                remedies.append(
                    f'Create {test_paths[0]}, or write "Also tests {package}/{module}." '
                    "in the docstring at the top of the file that tests this module."
                )

    assert not remedies, "\n".join(remedies)


def test_each_source_file_that_tests_name_exists():
    remedies = [
        f'Correct or delete {source} after "Also tests" in these files: git grep -l {source} tests'
        for source in sorted(sources_named_in_docstrings())
        if not (ROOT / source).exists()
    ]

    assert not remedies, "\n".join(remedies)
