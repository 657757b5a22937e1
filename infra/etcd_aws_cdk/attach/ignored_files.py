"""Finds the mistakes with which CoreOS, Flatcar or cloud-init ignore the agent's files in a cloud-config.

https://github.com/flatcar/coreos-cloudinit/blob/flatcar-master/config/config.go
"""

from collections.abc import Iterator

from .user_data import JINJA_HEADER, decompress, read_file, text_of
from .user_data_search import AGENT, code_of

_HEADER = "#cloud-config"
_FILE_LISTS = frozenset({"write_files", "write-files"})


def ignored_files(part: bytes, *, needs_header: bool) -> Iterator[str]:
    """Yield why new instances would not get the agent's files. Each message continues "the user data".

    Args:
        needs_header: False for a part of a MIME archive, whose type can say that it is a cloud-config.
    """
    config = read_file(part).config
    is_for_coreos = "coreos" in config
    is_cloud_config = is_for_coreos or not _FILE_LISTS.isdisjoint(config)
    if needs_header and is_cloud_config and _has_agent(config) and not _has_header(part, is_strict=is_for_coreos):
        yield (
            f"does not begin with the line {_HEADER}, so new instances ignore all of it, and cannot join. Put nothing "
            "before that line, not even an empty line or a byte order mark"
        )

    for section, content in config.items():
        if section not in _FILE_LISTS and any(map(_has_agent, _file_lists_in(content))):
            yield (
                f"has the agent's files in a write_files below {section!r:.50}, where new instances ignore them. Move "
                "them to the write_files at the top level, which has no indentation"
            )


def _has_agent(content: object) -> bool:
    return bool(AGENT.search(code_of(text_of(content))))


def _has_header(part: bytes, *, is_strict: bool) -> bool:
    """CoreOS compares the first line. cloud-init ignores case and empty lines, and renders a template first."""
    text = decompress(part).decode(errors="replace")
    if is_strict:
        return text.partition("\n")[0].rstrip() == _HEADER
    return JINJA_HEADER.sub("", text).lstrip().lower().startswith(_HEADER)


def _file_lists_in(content: object) -> Iterator[object]:
    values = [content]
    for value in values:
        if isinstance(value, list):
            values += value
        elif isinstance(value, dict):
            values += value.values()
            yield from (value[key] for key in _FILE_LISTS.intersection(value))
