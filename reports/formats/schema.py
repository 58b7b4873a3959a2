"""The JSON schema of results.json, made from its types. ``python -m reports.formats.schema`` writes it to docs/schemas/."""

from pathlib import Path

import msgspec

from harness.record.results import SCHEMA_VERSION, Results

TARGET = Path(__file__).parents[2] / "docs" / "schemas" / "results.schema.json"


def results_schema() -> str:
    schema = msgspec.json.schema(Results)
    titled = {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": f"results.json, version {SCHEMA_VERSION}",
        "description": "The results of a run. Every report is generated from this file.",
        **schema,
    }
    return msgspec.json.format(msgspec.json.encode(titled), indent=2).decode() + "\n"


if __name__ == "__main__":
    TARGET.parent.mkdir(parents=True, exist_ok=True)
    TARGET.write_text(results_schema(), encoding="utf-8")
    print(f"wrote {TARGET}")
