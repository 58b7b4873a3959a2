"""Migrates the key ``world`` of env.json and results.json, which named the backend by another name, to ``backend``."""

from typing import Any

import msgspec

_BACKENDS = {"boxed": "boxes", "free": "processes", "simulated": "simulator"}


class _Version(msgspec.Struct):
    schema_version: int = 0


def migrated_environment(stored: dict[str, Any]) -> dict[str, Any]:
    environment = dict(stored)
    former_name = environment.pop("world", None)
    if isinstance(former_name, str):
        environment.setdefault("backend", _BACKENDS.get(former_name, former_name))
    return environment


def migrated_results(text: bytes) -> bytes:
    """Raises msgspec.DecodeError if the text of results.json is not a JSON object."""
    if msgspec.json.decode(text, type=_Version).schema_version != 1:
        return text
    results = migrated_environment(msgspec.json.decode(text))
    if isinstance(results.get("environment"), dict):
        results["environment"] = migrated_environment(results["environment"])
        results["backend"] = results["environment"].get("backend", results.get("backend"))
    return msgspec.json.encode(results | {"schema_version": 2})
