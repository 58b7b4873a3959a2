"""The kinds of fault that a run did not try, so that a PASS says what it does not cover.

An entry is a kind, such as ``power``, or a variant, such as ``power/scattered``. If a kind was not tried, its variants
are listed too. So what a campaign has not tried is the intersection of its runs' lists. The exception is a
run that has shown data which no disk fault reaches, because the other runs' disk faults have then missed it too.
The list of a plan with steps also has ``TIMED_RUNS``.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import NamedTuple

from harness.programs.checks.data_elsewhere import DISK_FAULTS
from harness.record.excuses import DATA_ELSEWHERE, Excuse
from harness.system_kind import kind_for
from nemesis.faults import KINDS, Fault, fault_params, io_error, sync_error
from nemesis.faults.custom import CUSTOM
from nemesis.faults.kind import Kind
from nemesis.faults.verify import VERIFY
from nemesis.plan import Plan
from nemesis.plan.clockless_steps import TIMED_RUNS, fault_names
from nemesis.triggers import event_of
from nemesis.triggers.single_call import is_failed_call
from nemesis.triggers.sites import operation_of

VARIANT_PARAMETERS = ("unsynced", "damage", "shape")
"""Each value of these parameters exposes bugs that the others cannot."""
SAME_AS_KILL = "kept"
"""A power cut that keeps all data is no variant of its own."""


def not_tried(plan: Plan, effective: Iterable[Fault], unavailable: Collection[str] = ()) -> tuple[str, ...]:
    """``effective``: the faults that took effect. ``unavailable``: the kinds that are reported as not tested."""
    tried = {name for fault in effective for name in _names(fault)} | fault_names(plan.steps)
    inapplicable = {*kind_for(plan).inapplicable_faults, *unavailable, VERIFY, CUSTOM}
    if plan.cluster.nodes == 1:
        inapplicable.add("link")
    kinds = (kind for kind in KINDS.values() if inapplicable.isdisjoint((kind.name, kind.device)))
    possible = (name for kind in kinds for name in (kind.name, *_variants(kind)))
    untried = tuple(name for name in possible if name not in tried and name not in inapplicable)
    return (*untried, TIMED_RUNS) if plan.steps else untried


class Untried(NamedTuple):
    """The faults and checks that one or more runs have not tried."""

    names: tuple[str, ...] | None
    """None if that is unknown."""
    excused: Sequence[Excuse]

    def out_of_reach(self) -> set[str]:
        if all(excuse.rule != DATA_ELSEWHERE for excuse in self.excused):
            return set()
        return {name for name in self.names or () if name.partition("/")[0] in DISK_FAULTS}


def untried_by_both(first: Untried, second: Untried) -> tuple[str, ...] | None:
    if first.names is None:
        return second.names
    if second.names is None:
        return first.names
    untried = (set(first.names) & set(second.names)) | first.out_of_reach() | second.out_of_reach()
    return tuple(name for name in dict.fromkeys(first.names + second.names) if name in untried)


def _names(fault: Fault) -> Iterator[str]:
    yield fault.kind
    if fault.kind == io_error.KIND.name and is_failed_call(fault) and operation_of(event_of(fault.trigger)) == "sync":
        yield sync_error.KIND.name
    params = fault_params(fault)
    yield from (f"{fault.kind}/{params[name]}" for name in VARIANT_PARAMETERS if name in params)


def _variants(kind: Kind) -> list[str]:
    specs = (kind.params[name] for name in VARIANT_PARAMETERS if name in kind.params)
    return [f"{kind.name}/{value}" for spec in specs for value in spec.choices if value != SAME_AS_KILL]
