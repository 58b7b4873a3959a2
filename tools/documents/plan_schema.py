"""The JSON schema of plan files, for editors. It is generated from the plan's types and the fault kinds."""

import json
from typing import Any

import msgspec

from nemesis.faults import KINDS, TARGETS, Fault, ParameterSpec
from nemesis.plan import Plan
from nemesis.plan.durations import OFFSET_PATTERN, PATTERN
from nemesis.plan.shorthand import FOREVER
from tools.documents.docstrings import field_descriptions

Schema = dict[str, Any]
DURATION: Schema = {"type": "string", "pattern": f"^{PATTERN}$", "examples": ["3s", "500ms"]}
OFFSET: Schema = {"type": "string", "pattern": f"^{OFFSET_PATTERN}$", "examples": ["20m", "-2d"]}


def document() -> str:
    definitions: Schema = msgspec.json.schema(Plan)["$defs"]
    for record in _records(msgspec.inspect.type_info(Plan)):
        properties = definitions[record.__name__]["properties"]
        for name, about in field_descriptions(record).items():
            properties[name]["description"] = about
        _add_short_forms(properties)
    definitions["Plan"]["properties"]["$schema"] = {"type": "string"}
    _describe_faults(definitions[Fault.__name__])
    schema = {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "A plan for torture",
        "anyOf": [{"$ref": "#/$defs/Plan"}, {"type": "array", "items": {"$ref": "#/$defs/Fault"}}],
        "$defs": definitions,
    }
    return json.dumps(schema, indent=1, ensure_ascii=False) + "\n"


def _records(info: Any) -> list[type]:
    """The Struct classes in a msgspec type description, also those inside fields, unions and lists."""
    if isinstance(info, msgspec.inspect.StructType):
        return list(dict.fromkeys([info.cls, *(record for field in info.fields for record in _records(field.type))]))
    inner = [*getattr(info, "types", ()), getattr(info, "item_type", None)]
    return [record for part in inner if part is not None for record in _records(part)]


def _add_short_forms(properties: Schema) -> None:
    """Beside ``"at_ns": 3000000000``, allow ``"at_ns": "3s"`` and ``"at": "3s"``."""
    for name, stored in list(properties.items()):
        if name.endswith("_ns"):
            about = {"description": stored.pop("description")} if "description" in stored else {}
            short = OFFSET if name == "offset_ns" else DURATION
            properties[name] = {"anyOf": [stored, short], **about}
            properties[name.removesuffix("_ns")] = {"anyOf": [short], **about}


def _describe_faults(fault: Schema) -> None:
    """Add the kinds and targets to the schema of a fault, and make its allowed ``params`` depend on its kind."""
    properties = fault["properties"]
    properties["kind"]["oneOf"] = [{"const": kind.name, "description": kind.about} for kind in KINDS.values()]
    properties["target"]["examples"] = list(TARGETS)
    for name in ("duration", "duration_ns"):
        properties[name]["anyOf"].append({"const": FOREVER})
    fault["allOf"] = []
    for kind in KINDS.values():
        params = {name: _parameter(spec) for name, spec in kind.params.items()}
        _add_short_forms(params)
        allowed = {"properties": {"params": {"properties": params, "additionalProperties": False}}}
        fault["allOf"].append({"if": {"properties": {"kind": {"const": kind.name}}}, "then": allowed})


def _parameter(spec: ParameterSpec) -> Schema:
    facts = {
        "type": {str: "string", int: "integer", float: "number"}[type(spec.default)],
        "default": spec.default,
        "description": spec.about,
        "enum": list(spec.choices) or None,
        "minimum": spec.lowest,
        "maximum": spec.highest,
    }
    return {name: value for name, value in facts.items() if value is not None}
