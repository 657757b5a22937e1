"""Reads the settings of all clusters of the app: a single cluster, or one for each entry of ``etcd:clusters``."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from .model import KEY_PREFIX, Settings, SettingsError
from .parse import refuse_oversized
from .rules import endpoints_to_create, read_settings
from .text import RepeatedKeyError, read_json

CLUSTERS_KEY = f"{KEY_PREFIX}clusters"
_NAME = "cluster_name"
_EXAMPLE = 'a list such as [{"cluster_name": "orders", "size": 5}, {"cluster_name": "users"}]'


def clusters_from_context(context: Mapping[str, Any]) -> tuple[Settings, ...]:
    """Return the settings of each cluster. An entry's settings override the shared settings.

    Raises:
        SettingsError: Some settings cannot be used. The message names the entry.
    """
    if CLUSTERS_KEY not in context:
        return (read_settings(context),)

    refuse_oversized({"clusters": context[CLUSTERS_KEY]})
    entries = read_entries(context[CLUSTERS_KEY])
    shared = {key: value for key, value in context.items() if key != CLUSTERS_KEY}

    check_names(entries, shared)
    clusters = _read_clusters(entries, shared)
    _raise_if_any(_shared_vpc_problems(clusters))
    return tuple(clusters)


def check_names(entries: Sequence[Mapping[str, Any]], shared: Mapping[str, Any]) -> None:
    """Raise a ``SettingsError`` unless each entry of ``etcd:clusters`` has its own name, and keys without a prefix."""
    _raise_if_any(_name_problems(entries, shared))


def _raise_if_any(problems: Iterable[str]) -> None:
    lines = list(problems)
    if lines:
        raise SettingsError("\n".join(lines))


def read_entries(raw: object) -> Sequence[Mapping[str, Any]]:
    """Return the entries of ``etcd:clusters``. On the command line, that list is a JSON string."""
    try:
        entries = read_json(raw) if isinstance(raw, str) else raw
    except RepeatedKeyError as error:
        raise SettingsError(f"{CLUSTERS_KEY}: {error}") from error
    except ValueError as error:
        raise SettingsError(
            f"{CLUSTERS_KEY}: got {raw!r}, expected {_EXAMPLE}; the value is not valid JSON: {error}"
        ) from error
    if not isinstance(entries, list) or not entries or not all(isinstance(entry, Mapping) for entry in entries):
        raise SettingsError(f"{CLUSTERS_KEY}: got {raw!r}, expected {_EXAMPLE}")
    return entries


def _name_problems(entries: Sequence[Mapping[str, Any]], shared: Mapping[str, Any]) -> Iterator[str]:
    """Yield a message for each cluster name that is misplaced, missing or repeated, and for each key with a prefix."""
    name_key = f"{KEY_PREFIX}{_NAME}"
    if name_key in shared:
        yield (
            f"{name_key}: got {shared[name_key]!r}, expected nothing, "
            f"because each entry of {CLUSTERS_KEY} has its own name"
        )

    for number, entry in enumerate(entries, 1):
        if _NAME not in entry:
            yield f"{_label(number, entry)}: no {_NAME}, expected one in each entry"
        for key in entry:
            if key.startswith(KEY_PREFIX):
                yield f'{_label(number, entry)}: got the key {key}, expected it without the prefix "{KEY_PREFIX}"'

    # Names must differ in more than case. Each is part of a template's file name, and some file systems ignore case.
    name_counts = Counter(str(entry[_NAME]).lower() for entry in entries if _NAME in entry)
    names = [str(entry.get(_NAME, "")).lower() for entry in entries]
    for name, count in name_counts.items():
        if count > 1:
            numbers = [str(number) for number, entry_name in enumerate(names, 1) if entry_name == name]
            yield (
                f"{CLUSTERS_KEY}: got the {_NAME} {name!r} in the entries {', '.join(numbers)}, "
                "expected a different name in each entry (case is ignored)"
            )


def _read_clusters(entries: Sequence[Mapping[str, Any]], shared: Mapping[str, Any]) -> list[Settings]:
    """Return the settings of each entry, or raise one SettingsError with the problems of all entries."""
    clusters = []
    problems_by_entry: dict[str, list[str]] = {}
    for number, entry in enumerate(entries, 1):
        overrides = {f"{KEY_PREFIX}{key}": value for key, value in entry.items()}
        try:
            clusters.append(read_settings({**shared, **overrides}))
        except SettingsError as error:
            problems_by_entry[_label(number, entry)] = str(error).splitlines()

    _raise_if_any(_merge_problems(problems_by_entry, len(entries)))
    return clusters


def _merge_problems(problems_by_entry: Mapping[str, list[str]], entry_count: int) -> Iterator[str]:
    """Yield each problem with its entry's label. A problem that all entries share is reported once, without a label."""
    common: list[str] = []
    if entry_count > 1 and len(problems_by_entry) == entry_count:
        first, *others = problems_by_entry.values()
        common = [line for line in first if all(line in lines for lines in others)]

    yield from common
    for label, lines in problems_by_entry.items():
        yield from (f"{label}: {line}" for line in lines if line not in common)


def _shared_vpc_problems(clusters: Sequence[Settings]) -> Iterator[str]:
    """Report endpoints that several clusters would create: a VPC can have only one for each service."""
    creators_by_endpoint: dict[tuple[str, str], list[Settings]] = {}
    for cluster in clusters:
        if cluster.vpc_id:
            for endpoint in endpoints_to_create(cluster):
                creators_by_endpoint.setdefault((cluster.vpc_id, endpoint), []).append(cluster)

    for (vpc_id, endpoint), creators in creators_by_endpoint.items():
        # The endpoint for S3 serves only its own route tables, so a cluster in other subnets may need another one.
        if endpoint == "s3" and _have_separate_subnets(creators):
            continue
        names = [cluster.cluster_name for cluster in creators]
        if len(names) > 1:
            yield (
                f"{KEY_PREFIX}create_vpc_endpoints: got {endpoint} for each of {', '.join(names)} in {vpc_id}, "
                "expected it for only one of these clusters, because a VPC can have only one endpoint for each service"
            )


def _have_separate_subnets(clusters: Sequence[Settings]) -> bool:
    """Whether all of these clusters name their subnets, and no subnet is named twice."""
    if not all(cluster.subnet_ids for cluster in clusters):
        return False
    subnets = [subnet for cluster in clusters for subnet in cluster.subnet_ids.split(",")]
    return len(subnets) == len(set(subnets))


def _label(number: int, entry: Mapping[str, Any]) -> str:
    """Return how messages refer to an entry, such as ``etcd:clusters, entry 2 (orders)``."""
    name = f" ({entry[_NAME]})" if _NAME in entry else ""
    return f"{CLUSTERS_KEY}, entry {number}{name}"
