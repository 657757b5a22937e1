"""Rules for test files."""

import re
from collections import Counter

from lab.paths import ROOT


def test_test_files_have_unique_names():
    """Otherwise pytest cannot run two of them together."""
    names = Counter(path.name for path in (ROOT / "tests").rglob("test_*.py"))
    assert [name for name, count in names.items() if count > 1] == []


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
