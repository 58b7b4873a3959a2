"""Where a record keeps the messages between nodes."""

from pathlib import Path

WIRE = Path("trace", "wire.jsonl")
