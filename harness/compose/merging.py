"""Merges Compose definitions in the long syntax, for override files and ``extends``."""

from typing import Any

from harness.compose.document import Replacement

REPLACED = ("command", "entrypoint", "test")
MOUNTS = ("volumes", "configs", "secrets")


def merge(base: Any, override: Any, key: str = "") -> Any:
    """``key`` is the name under which both values are stored. The result contains no ``Replacement``."""
    if isinstance(override, Replacement):
        return merge(None, override.value)
    if isinstance(override, dict):
        return _merge_mappings(base if isinstance(base, dict) else {}, override, key)
    if not isinstance(override, list) or not isinstance(base, list) or key in REPLACED:
        return override
    if key in MOUNTS:
        return list({mount["target"]: mount for mount in base + override}.values())
    return list({repr(item): item for item in base + override}.values())


def _merge_mappings(base: dict[str, Any], override: dict[str, Any], key: str) -> dict[str, Any]:
    merged = dict(base)
    for name, value in override.items():
        if value == Replacement(None):
            merged.pop(name, None)
        elif value is None and key != "environment" and name not in REPLACED:
            merged.setdefault(name, None)
        else:
            merged[name] = merge(base.get(name), value, name)
    return merged
