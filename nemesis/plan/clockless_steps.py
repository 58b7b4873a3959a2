"""The steps of a plan without a clock. Only the simulator of the built-in Paxos runs them.

In such a run nothing happens by itself: no timer fires, no message arrives and no client asks. Each step does one thing
to one node, and then lets a group of nodes exchange messages. A step refers to no other step, so any can be deleted.

A field's docstring is its description in docs/schemas/plan.schema.json.
"""

from collections.abc import Iterator, Sequence
from typing import Literal

import msgspec

from nemesis.suggest import unknown_name

Action = Literal["elect", "request", "retry", "give_up", "tick", "late", "repeat", "crash", "disk_error", "members"]

LEADER = "leader"
"""In place of a node's name: the node that won the latest election."""
CLIENTS = "clients"
"""Among a step's peers: the clients and the operator."""
POWER_CUTS = ("lost", "torn", "garbled", "scattered")
DISK_LOSSES = ("wipe", "corrupt-newest")
"""After these crashes a node may have forgotten what it promised."""
DISK_DAMAGES = ("corrupt", *DISK_LOSSES)
MANNERS: dict[str, tuple[str, ...]] = {
    "crash": ("kill", *POWER_CUTS, *DISK_DAMAGES),
    "disk_error": ("sync_error", "disk_full"),
}
"""The values of ``Step.how``, for the actions that need one."""
_EXCHANGE = ("node", "peers", "rounds", "unsynced", "held", "stragglers", "detours", "seed")
_FIELDS: dict[str, tuple[str, ...]] = {
    "elect": _EXCHANGE,
    "request": (*_EXCHANGE, "count"),
    "retry": _EXCHANGE,
    "give_up": ("count", "seed"),
    "tick": (*_EXCHANGE, "count"),
    "late": (*_EXCHANGE, "count"),
    "repeat": (*_EXCHANGE, "count"),
    "crash": (*_EXCHANGE, "how", "syncs"),
    "disk_error": ("node", "how", "seed"),
    "members": (*_EXCHANGE, "count", "add", "remove"),
}
"""The fields that each action uses, besides ``do``."""
_AS_FAULT = {"late": "delay", "repeat": "duplicate", "members": "members"}
PHASE_1_ROUNDS = 2
"""An election's first round delivers the Prepares, and its second the promises."""
STEP_NOTE = "step"
"""The kind of the note in a run's fault log with which each step begins."""
TIMED_RUNS = "timed_runs"
"""In a result's ``not_tried``: all of its runs had steps, so nothing that needs a clock was tried."""
MAX_STEPS = 10_000
MAX_COUNT = 1000


class Step(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """One step of a plan without a clock. A message that the step does not deliver is held back."""

    do: Action
    """What happens to ``node``.

    ``elect``: it times out and campaigns; if it is refused, its peers try. ``request``: clients send it ``count`` new
    operations. ``retry``: the waiting clients resend theirs to it. ``give_up``: ``count`` of them time out. ``tick``: ``count``
    heartbeat intervals pass for it and its peers. ``late``: up to ``count`` held messages from its peers reach it.
    ``repeat``: the same, with messages that it has received before. ``crash``: it crashes and restarts.
    ``disk_error``: its disk fails in the next step in which it writes. ``members``: an operator asks it for a change,
    and again in ``count`` ticks.
    """
    node: str = LEADER
    """The name of a node, or ``leader`` for the winner of the latest election."""
    peers: tuple[str, ...] = ()
    """The nodes that exchange messages with it and with each other. With ``clients``, replies reach the clients."""
    rounds: int = 0
    """How long they do so. Each round delivers the messages that the round before has caused."""
    count: int = 1
    """The number of operations, clients, heartbeat intervals or messages. A client has one operation at a time, so if
    all are waiting, one gives up before the next is sent. Not for ``elect``, ``retry``, ``crash`` and ``disk_error``."""
    how: str = ""
    """For ``crash``: ``kill``; a power cut (``lost``, ``torn``, ``garbled``, ``scattered``); or one that also damages
    the disk (``corrupt``, ``corrupt-newest``, ``wipe``). For ``disk_error``: ``sync_error`` or ``disk_full``."""
    syncs: int = 0
    """For ``crash``: how many of the syncs that the node still needs end before it crashes."""
    add: str = ""
    """For ``members``: the node to add."""
    remove: str = ""
    """For ``members``: the node to remove."""
    unsynced: tuple[str, ...] = ()
    """The nodes whose syncs do not end during this step."""
    held: float = 0.0
    """The share of the group's messages that are held back too. An election's phase 1 is spared."""
    stragglers: int = 0
    """In each round, a node also gets up to this many messages from earlier steps, of the kinds that it gets then."""
    detours: bool = False
    """With adaptive elections, deliver the copies that nodes relay for each other too. Otherwise they are held back."""
    seed: int = 0
    """Seeds the step's random choices: which messages, in which order, and what a power cut leaves."""


def step_problems(steps: Sequence[Step], names: Sequence[str]) -> Iterator[str]:
    """The mistakes in the steps of a cluster whose nodes have these names."""
    if len(steps) > MAX_STEPS:
        yield f"steps: {len(steps):,} are more than the limit of {MAX_STEPS:,}; split the plan"
        return
    nodes = frozenset(names)
    for index, step in enumerate(steps):
        for field, problem in _problems(step, nodes):
            yield f"steps[{index}].{field}: {problem}"


def _problems(step: Step, nodes: frozenset[str]) -> Iterator[tuple[str, str]]:
    """(field, what is wrong with it)"""
    plain = Step(step.do)
    used = _FIELDS[step.do]
    for field in Step.__struct_fields__:
        if field not in used and getattr(step, field) != getattr(plain, field):
            yield field, f"{step.do} does not use this field, so remove it; it uses: {', '.join(used)}"
    named = (
        ("node", (step.node,), LEADER),
        ("peers", step.peers, CLIENTS),
        ("unsynced", step.unsynced, None),
        ("add", (step.add,), ""),
        ("remove", (step.remove,), ""),
    )
    for field, names, also_allowed in named:
        for name in names:
            if name not in nodes and name != also_allowed:
                yield field, unknown_name("node", name, sorted(nodes))
    for field, number, lowest in (
        ("syncs", step.syncs, 0),
        ("rounds", step.rounds, 0),
        ("count", step.count, 1),
        ("stragglers", step.stragglers, 0),
    ):
        if not lowest <= number <= MAX_COUNT:
            yield field, f"must be between {lowest} and {MAX_COUNT}, not {number}"
    if not 0 <= step.held <= 1:
        yield "held", f"must be between 0 and 1, not {step.held}"
    if step.do in MANNERS and step.how not in MANNERS[step.do]:
        yield "how", unknown_name("value", step.how, MANNERS[step.do])
    if step.do == "members" and not (step.add or step.remove):
        yield "do", "members needs add, remove or both"


def fault_names(steps: Sequence[Step]) -> set[str]:
    """The kinds of fault, and their variants, that do what these steps do."""
    names = {"drop", "partition", "reorder"} if steps else set()
    for step in steps:
        if step.how in POWER_CUTS:
            names |= {"power", f"power/{step.how}"}
        elif step.how.startswith("corrupt"):
            names |= {"corrupt", "corrupt/bit"}
        elif step.how:
            names.add(step.how)
        if step.do in _AS_FAULT:
            names.add(_AS_FAULT[step.do])
        if step.unsynced:
            names.add("slow_sync")
    return names
