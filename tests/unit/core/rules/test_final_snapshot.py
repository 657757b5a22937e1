"""When the controller requests a final snapshot, and when it lets writes resume.

The table of single decisions is tests/unit/core/decisions/final_snapshot.py.
"""

import pytest

from tests.builders import decide
from tests.unit.core.decisions.final_snapshot import CASES


@pytest.mark.parametrize("case", CASES, ids=lambda case: case[0])
def test_the_planner_makes_the_expected_decision(case):
    _, view, decision = case
    assert decide(view) == decision
