"""Finds settings in cdk.json that never reach the app's context."""

import json
from pathlib import Path

from .model import KEY_PREFIX


def ignored_setting_warnings(cdk_json: Path) -> list[str]:
    """Return a warning for each setting in this file that CDK silently ignores."""
    warnings: list[str] = []

    def note_repeated_keys(pairs: list[tuple[str, object]]) -> dict[str, object]:
        """Build a JSON object as the parser would, and warn of a setting that is repeated with another value."""
        last_values = dict(pairs)
        for key, value in pairs:
            if key.startswith(KEY_PREFIX) and value != last_values[key]:
                warnings.append(f"{key} is in cdk.json twice, and only the last value counts. Keep only one")
        return last_values

    try:
        config = json.loads(cdk_json.read_bytes(), object_pairs_hook=note_repeated_keys)
    except (OSError, ValueError):  # there is no readable cdk.json, so there is nothing to warn of
        return []

    outside_context = [key for key in config if key.lower().startswith("etcd")]
    warnings += [f'{key} has no effect, because it is outside "context" in cdk.json' for key in outside_context]
    return warnings
