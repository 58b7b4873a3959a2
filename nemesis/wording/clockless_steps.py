"""The steps of a plan without a clock (``plan/clockless_steps.py``), in plain words."""

from harness.text.lists import joined
from harness.text.plurals import count, plural
from nemesis.plan.clockless_steps import CLIENTS, LEADER, Step

_CRASHES = {
    "kill": "is killed",
    "lost": "loses power and all unsynced writes",
    "torn": "loses power and the end of its unsynced writes",
    "garbled": "loses power, which garbles its unsynced writes",
    "scattered": "loses power and some of its unsynced writes",
    "corrupt": "loses power, and a bit flips in its older data",
    "corrupt-newest": "is killed, and a bit flips in its newest record",
    "wipe": "loses its disk",
}
_DISK_ERRORS = {"sync_error": "next sync fails", "disk_full": "disk is full at its next write"}


def describe_step(step: Step, node: str = "") -> str:
    """One sentence without a full stop. ``node``: the name of the step's node in a run, if the plan says "leader"."""
    node = node or ("the leader" if step.node == LEADER else step.node)
    peers = [name for name in step.peers if name not in (node, CLIENTS)]
    parts = [_action(step, node, peers)]
    if step.rounds and peers:
        parts.append(f"it talks with {_listed(peers)} for up to {count(step.rounds, 'round')}")
        if step.held:
            parts.append(f"{step.held:.0%} of their messages are held back")
        if step.stragglers:
            parts.append("old messages arrive among the new")
        if step.detours:
            parts.append("they may relay messages for each other")
    elif step.do in ("elect", "request", "retry", "tick", "members"):
        parts.append("no other node hears of it" if step.do != "elect" else "its Prepare is held back")
    if step.do in ("request", "retry") and step.rounds > 1 and CLIENTS not in step.peers:
        parts.append("no reply reaches the clients")
    if step.unsynced:
        parts.append(f"no sync ends at {_listed(list(step.unsynced))}")
    return "; ".join(parts)


def _action(step: Step, node: str, peers: list[str]) -> str:
    match step.do:
        case "elect":
            return f"{node} times out and campaigns"
        case "request":
            if step.count == 1:
                return f"a client sends an operation to {node}"
            return (
                f"clients send {step.count} operations to {node}, one per client at a time (if all wait, one gives up)"
            )
        case "retry":
            return f"the waiting clients retry at {node}"
        case "give_up":
            return plural(step.count, "a waiting client gives up", f"{step.count} waiting clients give up")
        case "tick":
            return f"{node} runs its timers for {count(step.count, 'heartbeat interval')}"
        case "late" | "repeat":
            senders = _listed([*peers, "the clients"] if CLIENTS in step.peers else peers)
            how = "late" if step.do == "late" else "again"
            return f"{node} gets up to {count(step.count, 'old message')} from {senders} {how}"
        case "crash":
            after = f"after up to {count(step.syncs, 'more sync')}, " if step.syncs else ""
            return f"{after}{node} {_CRASHES[step.how]}; it restarts"
        case "disk_error":
            return f"{node}'s {_DISK_ERRORS[step.how]}"
        case "members":
            changes = [f"{verb} {name}" for verb, name in (("add", step.add), ("remove", step.remove)) if name]
            return f"an operator asks {node} to {' and '.join(changes)}, for {count(step.count, 'heartbeat interval')}"


def _listed(names: list[str]) -> str:
    return joined(names) or "nobody"
