"""The short forms that a handwritten plan may use, and their expansion to the stored format.

* A field ``NAME_ns`` may be written as ``NAME`` with a unit: ``"at": "3s"``. (``"at_ns": "3s"`` works too.)
* A fault's duration may be ``"forever"``: until the final heal.
* A clock's offset may have a sign: ``"offset": "-2d"``.
* A bare list is a list of faults.
* ``$schema``, which editors use, is ignored.
"""

from collections.abc import Collection
from typing import Any

from nemesis.faults import KINDS, Fault
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.plan.client_script import Call
from nemesis.plan.durations import parse_duration, parse_offset

FOREVER = "forever"


class ShorthandError(ValueError):
    """A mistake in a short form. The message names the field."""


def expand(written: Any, defaults: Any) -> Any:
    """``written`` without short forms. ``defaults`` is a default plan, which supplies the field names.

    Anything of the wrong shape is passed through, for the type check to report. Raises ShorthandError.
    """
    if isinstance(written, list):
        written = {"faults": written}
    if not isinstance(written, dict):
        return written
    plan = _with_times(written, defaults.__struct_fields__, "")
    plan.pop("$schema", None)
    for name, part in plan.items():
        fields = getattr(getattr(defaults, name, None), "__struct_fields__", None)
        if fields is not None and isinstance(part, dict):
            plan[name] = _with_times(part, fields, f"{name}.")
    if isinstance(plan.get("faults"), list):
        plan["faults"] = [_fault(fault, f"faults[{index}].") for index, fault in enumerate(plan["faults"])]
    if isinstance(plan.get("calls"), list):
        plan["calls"] = [_call(call, f"calls[{index}].") for index, call in enumerate(plan["calls"])]
    return plan


def _call(written: Any, where: str) -> Any:
    return _with_times(written, Call.__struct_fields__, where) if isinstance(written, dict) else written


def _fault(written: Any, where: str) -> Any:
    if not isinstance(written, dict):
        return written
    fault = _with_times(written, Fault.__struct_fields__, where)
    kind = KINDS.get(str(fault.get("kind")))
    if kind is not None and isinstance(fault.get("params"), dict):
        fault["params"] = _with_times(fault["params"], kind.params, f"{where}params.")
    return fault


def _with_times(record: dict[str, Any], fields: Collection[str], where: str) -> dict[str, Any]:
    expanded = {}
    for name, value in record.items():
        if f"{name}_ns" in fields:
            if f"{name}_ns" in record:
                raise ShorthandError(f"{where}{name}: {name}_ns is given too; remove one of them")
            expanded[f"{name}_ns"] = _nanoseconds(value, where + name)
        elif name.endswith("_ns") and name in fields and isinstance(value, str):
            expanded[name] = _nanoseconds(value, where + name)
        else:
            expanded[name] = value
    return expanded


def _nanoseconds(value: Any, where: str) -> int:
    if value == FOREVER and where.startswith("faults[") and where.endswith(("].duration", "].duration_ns")):
        return UNTIL_THE_END
    if not isinstance(value, str):
        raise ShorthandError(f'{where}: a duration needs a unit and quotes, for example "3s" or "500ms"')
    is_offset = where.endswith((".offset", ".offset_ns"))
    try:
        return parse_offset(value) if is_offset else parse_duration(value)
    except ValueError as error:
        raise ShorthandError(f"{where}: {error}") from None
