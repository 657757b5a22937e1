"""Rules for test files."""

import re

from lab.paths import ROOT


def test_no_module_imports_a_test_module():
    """What two test files share belongs in a helper module, such as tests/builders.py."""
    import_of_test_module = re.compile(r"^ *(?:from|import) (?:\S*\.|\S+ import )?test_\w+", re.MULTILINE)
    imports = [
        f"{path.relative_to(ROOT)}: {statement}"
        for folder in ("tests", "lab", "tools", "benchmarks", "acceptance")
        for path in (ROOT / folder).rglob("*.py")
        for statement in import_of_test_module.findall(path.read_text("utf-8"))
    ]
    assert imports == []


def test_the_tests_are_no_regular_package():
    """With this file, the promises would import today's fakes in place of a release's."""
    assert not (ROOT / "tests" / "__init__.py").exists()
