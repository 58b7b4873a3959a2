"""Turns a moment of a run into an ordinary plan: the same run, with a fault at that call, and reads after it."""

import zlib
from collections.abc import Iterator
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from nemesis.faults import Fault, Trait, has_trait
from nemesis.faults.verify import VERIFY
from nemesis.plan import MILLISECOND, SECOND, Plan
from nemesis.search_memory.table.situations import FIRST_START
from nemesis.tolerance.storage_promises import REORDERING_MODES
from nemesis.triggers import ENDED, FAULT, SERVED, event_of
from nemesis.triggers.single_call import FILE_WAYS

DOWN_NS = 10 * MILLISECOND
ERROR_NS = 100 * MILLISECOND
MARGIN_NS = SECOND
"""A plan lasts this much longer than its moment, which another build may reach later."""
REPEATED_SURGES = 4
"""The repeat of a surge lasts at most so many times as long."""
FINISHING_NS = 500 * MILLISECOND
"""It lasts this long after the interrupted step, so that the node can finish that work."""
RECENT_CHANGES = 12
"""They are read before the load goes on, because a write may hide their loss."""


class Moment(msgspec.Struct, frozen=True):
    """Times count from the start of the load."""

    plan: Plan
    """As far as it had been generated."""
    trigger: str
    node: str
    time_ns: int = 0
    episode: str = FIRST_START
    from_ns: int = 0
    wait_ns: int = 0
    """The trigger counts from ``from_ns + wait_ns``."""
    active: dict[int, int] = {}
    """When each active fault began, by its index."""
    armed: frozenset[int] = frozenset()
    later: frozenset[int] = frozenset()
    """The faults that had not affected the run yet."""
    work: tuple[Fault, ...] = ()
    """The actions or surges that a crash interrupts."""
    crashes_before: int = 0
    """1 if the run was itself the test of an image."""
    spares_others: bool = False
    """Whether only this node may crash."""

    @property
    def kept(self) -> list[int]:
        return [index for index in range(len(self.plan.faults)) if index not in self.later]


class Variant(NamedTuple):
    way: str
    draw: int = 0
    """Selects what a random power cut keeps."""
    repeats_work: bool = False
    """The interrupted work is done again, and so meets its own leftovers."""


def plan_for(moment: Moment, variant: Variant) -> Plan:
    """The added faults follow the kept ones, and the first of them is the variant's."""
    plan = replace(moment.plan, storm=None, heal="all", duration_ns=moment.time_ns + MARGIN_NS)
    way = FILE_WAYS[variant.way]
    fault = Fault(way.kind, "it", trigger=moment.trigger, duration_ns=DOWN_NS, params=dict(way.params))
    if moment.episode == FIRST_START:
        return replace(plan, faults=(replace(fault, scenario=FIRST_START, while_forming=True),))
    name = _strike_name(moment)
    # A fault's random stream depends on its from_ns. A few nanoseconds change nothing else.
    from_ns = moment.from_ns + variant.draw
    added = _added_faults(replace(fault, name=name), moment, variant)
    placed = (replace(one, scenario=moment.episode, from_ns=from_ns, wait_ns=moment.wait_ns) for one in added)
    return replace(plan, faults=(*(_cut_off(moment, index, name) for index in moment.kept), *placed))


def reseeded_plan(moment: Moment, variant: Variant, recovery: int = 0) -> Plan:
    """The same crash, with other random numbers and timing after it. An image has recovery 0.

    Without a new seed, the programs on an image would draw the same random ids as in their first start.
    """
    plan = plan_for(moment, variant)
    seed = zlib.crc32(f"{plan.seed}/{moment.time_ns}/{recovery}".encode())
    return replace(plan, virtual=replace(plan.virtual, reseeds=plan.virtual.reseeds | {_strike_name(moment): seed}))


def _strike_name(moment: Moment) -> str:
    return f"strike-{moment.crashes_before + 1}"


def _added_faults(strike: Fault, moment: Moment, variant: Variant) -> Iterator[Fault]:
    struck = FAULT + strike.name
    if not has_trait(strike.kind, Trait.CRASHES):
        yield replace(strike, duration_ns=ERROR_NS)
        struck += ENDED
    elif moment.spares_others or moment.plan.cluster.nodes == 1:
        yield strike
    elif strike.params.get("unsynced") in REORDERING_MODES:  # a node may refuse such files, so only one gets them
        yield replace(strike, target=f"agent:{moment.node}")
        yield Fault("power", "others", trigger=struck, duration_ns=DOWN_NS, params={"unsynced": "lost"})
    else:
        yield replace(strike, target="all")
    reads = Fault(
        "surge",
        f"agent:{moment.node}",
        trigger=struck,
        until=SERVED,
        duration_ns=min(moment.plan.settle_ns, 5 * MARGIN_NS),
        params={"recent": RECENT_CHANGES},
        name=f"reads-{moment.crashes_before + 1}",
    )
    yield reads
    if variant.repeats_work:
        yield from (replace(_repeated(fault, moment), trigger=FAULT + reads.name + ENDED) for fault in moment.work)


def _repeated(work: Fault, moment: Moment) -> Fault:
    """A restart resets what counts towards periodic work, so a surge goes on until the interrupted step comes again."""
    if not has_trait(work.kind, Trait.ADDS_REQUESTS):
        return work
    step = event_of(moment.trigger)
    return replace(work, duration_ns=REPEATED_SURGES * work.duration_ns, until=step, linger_ns=FINISHING_NS)


def _cut_off(moment: Moment, index: int, strike: str) -> Fault:
    """The fault is the same up to the moment, and is over then."""
    fault = moment.plan.faults[index]
    end_ns = moment.time_ns + MILLISECOND
    if index in moment.armed and fault.from_ns is not None:
        return replace(fault, within_ns=end_ns - fault.from_ns)
    if index not in moment.active or fault.kind == VERIFY or moment.crashes_before:
        return fault
    if fault.until is None:
        return replace(fault, until=FAULT + strike)
    return replace(fault, duration_ns=end_ns - moment.active[index])
