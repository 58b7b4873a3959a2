"""The code in a stored plan: the notice before it runs, and whether it is the user's own. See docs/reference/trust.md."""

import shlex
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec

from harness.host.trust import admit, admit_file, remember_admitted
from harness.systems.loading.find import admit_system
from harness.systems.loading.from_plan import named_system, system_used
from harness.systems.loading.plan_code import faults_and_checkers
from harness.systems.loading.user_code import admit_code
from harness.systems.own_code.own_files import file_of, is_own_file
from nemesis.plan import Plan


def announce_code(written: dict[str, Any], path: Path | str, *, own_system: bool = False) -> dict[str, Any]:
    """Print the notice if a plan holds or names code, and return the plan, which is JSON that is not validated yet.

    ``own_system``: the user has named a system, which replaces that of the plan.
    """
    system = written.get("system")
    if not isinstance(system, dict):
        system = {"name": system or ""}
    name = str(system.get("name", ""))
    sources = []
    if not own_system and (system.get("text") or system.get("pickled") or ".py" in name or name == "maelstrom"):
        sources.append(name)
    workload = str(system.get("workload", "")).partition("@")[0]
    if is_own_file(workload):
        sources.append(workload)
    mutant = written.get("mutant")
    if isinstance(mutant, dict) and (mutant.get("texts") or ".py" in str(mutant.get("id"))):
        sources.append(str(mutant.get("id")))
    sources += dict.fromkeys(_named_faults_and_checkers(written))
    if sources:
        names = ", ".join(map(repr, sources))
        print(f"note: {path} runs code ({names}) with your rights; use only plans that you trust", file=sys.stderr)
    return written


def _named_faults_and_checkers(written: dict[str, Any]) -> Iterator[str]:
    faults = [fault for fault in _as_list(written.get("faults")) if isinstance(fault, dict)]
    yield from filter(is_own_file, (str(fault.get("kind")) for fault in faults))
    for code in filter(None, (*(fault.get("code") for fault in faults), *_as_list(written.get("checkers")))):
        yield str(code.get("name") if isinstance(code, dict) else code)


def _as_list(value: object) -> list[Any]:
    return value if isinstance(value, list) else []


def remember_code(plan: Plan) -> None:
    """The user runs this plan, so commands that only read its record may load its code."""
    _admit_inputs(plan)
    remember_admitted()


def admit_plan(plan: Plan) -> None:
    """Call this within ``reading``, before a plan is run. Raises UntrustedCode."""
    _admit_inputs(plan)
    used = system_used(plan)
    workload = used.workload.partition("@")[0]
    if is_own_file(workload):
        admit_file(file_of(workload))
    admit_system(used)


def _admit_inputs(plan: Plan) -> None:
    """Arguments can name any program, as those of the system ``maelstrom`` do."""
    for code in faults_and_checkers(plan):
        admit_code(code)
    used = named_system(plan)
    if used.arguments:
        admit(f"the arguments {shlex.join(used.arguments)!r}", "arguments", used.name, *used.arguments)
    if plan.mutant and (plan.mutant.texts or ".py" in plan.mutant.id):
        admit(f"the planted bug {plan.mutant.id!r}", "planted bug", msgspec.json.encode(plan.mutant).decode())
