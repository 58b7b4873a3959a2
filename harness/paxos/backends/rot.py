"""The fault ``rot``: damages one entry of an agent's in-memory state, from outside its code.

Only that entry changes, not any digest, log or earlier copy. The key that holds the current epoch is never damaged: a
leader with a wrong epoch would report operations as failed although other nodes execute them.
"""

from random import Random
from typing import Any

from nemesis.backend_interface import Evidence
from paxos_impl.extensions.epochs import EPOCH_KEY
from paxos_impl.learner import Learner
from paxos_impl.node import Node
from paxos_impl.replica import learner_of
from paxos_impl.runtime.context import Trace
from paxos_impl.state.sessions import FORGOTTEN

HIGH_BIT = 1 << 40
"""The bit flipped in a number. A small change could give a value that a counter reaches anyway."""
NOTHING: Evidence = {"nothing": "this agent has no such entry"}


def damage(node: Node, part: str, seed: str, trace: Trace) -> Evidence:
    """Corrupt a stored value (``part`` "entry") or a session's cached result ("session").

    Trace and return what was changed, such as ``{"after": 40, "key": "k1", "value": "v!"}``, where ``after`` is the
    last applied slot. Returns ``NOTHING`` if there is nothing to corrupt.
    """
    learner = learner_of(node.agent)
    evidence = NOTHING if learner is None else _damage(learner, part, seed)
    if "after" in evidence:
        trace("state_rotted", None, evidence["after"], None, evidence)
    return evidence


def _damage(learner: Learner, part: str, seed: str) -> Evidence:
    draw = Random(seed)
    machine = learner.machine
    if part == "entry":
        keys = sorted(machine.store.data.keys() - {EPOCH_KEY})
        if not keys:
            return NOTHING
        key = draw.choice(keys)
        machine.store.data[key] = changed_anywhere(machine.store.data[key], draw)
        return {"after": learner.applied_slot(), "key": key, "value": machine.store.data[key]}
    clients = sorted(client for client, session in machine.sessions.items() if session.result != FORGOTTEN)
    if not clients:
        return NOTHING
    client = draw.choice(clients)
    session = machine.sessions[client]
    session.result = changed(session.result)
    return {"after": learner.applied_slot(), "client": client, "seq": session.seq, "answer": session.result}


def changed_anywhere(value: Any, draw: Random) -> Any:
    """Change a random item of a list, or a random character of a string."""
    if not isinstance(value, list | str) or not value:
        return changed(value)
    end = draw.randint(1, len(value))
    return changed(value[:end]) + value[end:]


def changed(value: Any) -> Any:
    """A new value of the same type that no client has written.

    The old object is not mutated, because it may be shared.
    """
    if isinstance(value, str):
        return value[:-1] + ("?" if value.endswith("!") else "!")
    if isinstance(value, dict):
        return {name: changed(item) for name, item in value.items()}
    if isinstance(value, list | tuple) and value:
        return [*value[:-1], changed(value[-1])]
    if isinstance(value, bool):
        return not value
    return value ^ HIGH_BIT if isinstance(value, int) else "!"


def report_if_damaged(node: Node, found: Evidence, trace: Trace) -> None:
    if is_still_damaged(node, found):
        trace("state_rotten", None, node.agent.applied_slot(), None, None)


def is_still_damaged(node: Node, found: Evidence) -> bool:
    """Whether the entry is still as ``damage`` left it."""
    learner = learner_of(node.agent)
    if learner is None:
        return False
    if "key" in found:
        now = learner.machine.store.data.get(found["key"])
        left = found["value"]
        if isinstance(now, list) and isinstance(left, list):
            now = now[: len(left)]  # later appends leave the damaged items in place
        return bool(now == left)
    session = learner.machine.sessions.get(found["client"])
    return session is not None and session.seq == found["seq"] and bool(session.result == found["answer"])
