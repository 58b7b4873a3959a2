"""Merges Compose definitions in the long syntax, for override files and ``extends``."""

from typing import Any

from harness.programs.servers.containers.compose.document import Replacement

REPLACED = ("command", "entrypoint", "test")
"""Lists that an override replaces. It extends all others."""
MOUNTS = ("volumes", "configs", "secrets")
"""Lists in which an entry replaces an earlier one with the same target."""


def merge(base: Any, override: Any, key: str = "") -> Any:
    """Apply ``override`` to ``base``. ``key`` is the name under which both are stored.

    Only ``override`` may contain a ``Replacement``, which stands for the YAML tags ``!override`` and ``!reset``.
    """
    if isinstance(override, Replacement):
        return without_tags(override.value)
    if isinstance(override, dict):
        return _merge_mappings(base if isinstance(base, dict) else {}, override, key)
    if not isinstance(override, list) or not isinstance(base, list) or key in REPLACED:
        return override
    if key in MOUNTS:
        return list({mount["target"]: mount for mount in base + override}.values())
    return list({repr(item): item for item in base + override}.values())  # without duplicates


def without_tags(value: Any) -> Any:
    """Resolve ``!override`` and ``!reset`` in a value that has nothing to override."""
    return merge(None, value)


def _merge_mappings(base: dict[str, Any], override: dict[str, Any], key: str) -> dict[str, Any]:
    merged = dict(base)
    for name, value in override.items():
        if value == Replacement(None):  # !reset
            merged.pop(name, None)
        elif value is None and key != "environment" and name not in REPLACED:
            merged.setdefault(name, None)  # a key without a value keeps the earlier one
        else:
            merged[name] = merge(base.get(name), value, name)
    return merged
