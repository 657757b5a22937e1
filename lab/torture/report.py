"""Formats the results: one line for each seed, and the totals."""

from collections import Counter
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Sequence

    from lab.torture.trial import Result


def line(result: Result) -> str:
    """One seed."""
    faults = ", ".join(f"{each['kind']}{' (not applied)' * bool(each['problem'])}" for each in result.applied)
    if result.incident:
        faults = f"{result.incident}, {result.incident_s:.0f} s; {faults}"
    verdict = "passed" if result.passed else f"FAILED: {result.problems[0][:300]}"
    return (
        f"seed {result.seed:4}  size {result.size}  {result.seconds:5.1f} s  {result.writes:5} writes  "
        f"gap {result.longest_gap_s:5.2f} s  {result.replaced} replaced  {result.strikes} bad habits  "
        f"{result.settings}  {verdict}  [{faults}]"
    )


def total(results: Sequence[Result]) -> str:
    """The sum of all seeds."""
    failed = ", ".join(str(result.seed) for result in results if not result.passed)
    by_settings = Counter(result.settings for result in results)
    settings = ", ".join(f"{count} with {name}" for name, count in sorted(by_settings.items()))
    return (
        f"{len(results)} seeds ({settings}), failed: {failed or 'none'}; "
        f"{sum(each.writes for each in results)} writes acknowledged, {sum(each.lost for each in results)} lost; "
        f"{sum(each.replaced for each in results)} instances replaced"
    )
