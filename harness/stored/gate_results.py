"""Finds the verdict of a gate whose release did not write it to gate.json."""

from pathlib import Path


def newest_verdict(record: Path) -> bytes:
    """The JSON of the last entry in the history beside ``record``. Raises OSError or ValueError."""
    *_, newest = record.with_name("history.jsonl").read_bytes().splitlines()
    return newest
