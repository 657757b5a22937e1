"""Parses the times that operators type, and formats times for them.

A time that is misread selects the wrong snapshot. So the parser accepts only known forms, in which every word and
every number has its place. It refuses anything else, and any form that has two likely meanings.
"""

from .formatting import between, duration, show_time, to_minute
from .selection import checked_name, describe_selection, is_named, read_selection

__all__ = [
    "between",
    "checked_name",
    "describe_selection",
    "duration",
    "is_named",
    "read_selection",
    "show_time",
    "to_minute",
]
