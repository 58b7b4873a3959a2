"""Builds the violations that concern one client operation."""

from typing import Any

from harness.checkers.case import Call
from harness.record.results import Violation


def about_call(rule: str, sentence: str, call: Call, slot: int | None = None, **more: Any) -> Violation:
    """A violation at the time of the call's reply. ``more`` sets other fields, or overrides ``operations``."""
    fields: dict[str, Any] = {"key": call.key, "operations": (call.as_dict(),)} | more
    return Violation(rule, sentence, call.ret_ns or call.call_ns, slot, **fields)
