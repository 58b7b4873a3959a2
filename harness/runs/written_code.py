"""Replaces the faults and checkers that a user names, or passes as objects, by copies that a plan can store."""

from pathlib import Path
from typing import Any

import msgspec

from harness.errors import UserError
from harness.systems.loading.user_code import stored_checker, stored_fault
from harness.systems.own_code.own_files import is_own_file
from nemesis.faults.custom import CUSTOM, NO_CODE


def with_copied_code(written: dict[str, Any], folder: Path) -> dict[str, Any]:
    """``written`` is the JSON of a plan in ``folder``. It is not validated yet, so it may have any shape."""
    copied = dict(written)
    if isinstance(written.get("faults"), list):
        copied["faults"] = [_with_named_code(fault, folder) for fault in written["faults"]]
    if isinstance(written.get("checkers"), list):
        copied["checkers"] = [_with_checker_code(checker, folder) for checker in written["checkers"]]
    return copied


def with_fault_code(fault: dict[str, Any], folder: Path = Path()) -> dict[str, Any]:
    """The fault's ``kind`` is a class, an object or ``FILE.py:Class``. Raises UserError."""
    code = stored_fault(fault["kind"], folder)
    params = fault.get("params", {})
    if isinstance(params, dict):
        params = {"name": code.name} | params
    return fault | {"kind": CUSTOM, "params": params, "code": msgspec.to_builtins(code)}


def _with_named_code(fault: Any, folder: Path) -> Any:
    kind = fault.get("kind") if isinstance(fault, dict) else None
    if kind == CUSTOM and not fault.get("code"):
        raise UserError(f"the fault {CUSTOM!r} has no code; {NO_CODE}")
    return with_fault_code(fault, folder) if isinstance(kind, str) and is_own_file(kind) else fault


def _with_checker_code(checker: Any, folder: Path) -> Any:
    return msgspec.to_builtins(stored_checker(checker, folder)) if isinstance(checker, str) else checker
