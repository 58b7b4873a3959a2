"""The evidence of a fault in words: ``dropped 22 of 430 messages on 4 links; fault 3 had already dropped 12 more``.

Evidence is a dictionary, with a nested one for each node. results.json keeps all of it; here the bookkeeping is left
out. A key without a phrase is shown with its value, so nothing that a new fault records is lost.
"""

import re
from collections.abc import Callable, Mapping
from typing import Any

from harness.text.lists import joined
from harness.text.plurals import count, plural
from harness.text.times import span
from nemesis.faults.active_links import effect_names
from reports.wording import shown

MAX_NAMES = 8
Phrase = Callable[[Any], str]
"""It gets the value of one key, and returns "" if there is nothing to say."""

_BOOKKEEPING = frozenset((
    "agents", "armed", "cpu", "ended", "hogs", "links", "met", "ms", "paused_before", "peer", "pid", "pinned", "process",
    "own_agents", "raised", "seen_stopped", "so_far", "stutterer_pid", "taken_by", "thread", "total_ms",
))  # fmt: skip
_STATES = {"gone": "was down", "stopped": "was seen stopped", "running": "ran again", "sleeping": "ran again"}


def evidence_text(evidence: dict[str, Any], limit: int = 400) -> str:
    clauses = _clauses(evidence)
    return shown("; ".join(clauses), limit) if clauses else "none"


def _clauses(evidence: Mapping[str, Any]) -> list[str]:
    rest = dict(evidence)
    clauses = [_messages(rest), _lost_data(rest)]
    nodes_by_text: dict[str, list[str]] = {}
    for key, value in rest.items():
        name = key.removesuffix("_at_end")
        is_per_node = isinstance(value, dict) and name not in _WITH_DICTIONARY
        if name in _BOOKKEEPING:
            continue
        if not is_per_node:
            clauses.append(_clause(name, value))
        elif name == "stopped":
            clauses += _clauses(value)
        elif text := joined(_clauses(value)):
            nodes_by_text.setdefault(text, []).append(name)
    for text, nodes in nodes_by_text.items():
        subject = _names(nodes) if len(nodes) == 1 else f"each of {_names(nodes)}"
        clauses.append(f"{subject} {text}")
    return list(dict.fromkeys(clause for clause in clauses if clause))


def _clause(name: str, value: Any) -> str:
    try:
        return _PHRASES[name](value)
    except KeyError, TypeError, ValueError, AttributeError:  # a stored run may have any value under any key
        label = shown(name.removesuffix("_ns"), 40).replace("_", " ")
        if name.endswith("_ns") and isinstance(value, int):
            return f"{label}: {span(value)}"
        return f"{label}: {_names(value) if isinstance(value, list | tuple) else shown(value, 100)}"


def _take_count(evidence: dict[str, Any], key: str) -> int | None:
    if not isinstance(evidence.get(key), int):
        return None
    number: int = evidence.pop(key)
    return number


def _messages(evidence: dict[str, Any]) -> str:
    """Describe the counters of a link fault, and remove them from ``evidence``."""
    counts = {effect: _take_count(evidence, effect) for effect in effect_names()}
    effects = joined([f"{effect} {number:,}" for effect, number in counts.items() if number])
    seen = _take_count(evidence, "messages")
    earlier = _take_count(evidence, "taken_first")
    links = f" on {count(evidence['links'], 'link')}" if isinstance(evidence.get("links"), int) else ""
    if "untouched" in evidence:
        return ""  # that sentence has the counts
    if not effects:
        return f"affected no message{links}" if seen is not None else ""
    if seen is not None and seen < sum(filter(None, counts.values())):
        seen = None  # a total below its parts lacks the messages that were in flight
    text = f"{effects} messages{links}" if seen is None else f"{effects} of {count(seen, 'message')}{links}"
    if earlier:
        faults = evidence.get("taken_by")
        others = _numbered_faults(faults) if isinstance(faults, list) else "other faults"
        text += f"; {others} had already dropped {earlier:,} more"
    return text


def _lost_data(evidence: dict[str, Any]) -> str:
    """Describe the counters of a power cut, and remove them from ``evidence``."""
    unsynced, lost, garbled, names = (
        _take_count(evidence, key) for key in ("unsynced_bytes", "lost_bytes", "garbled_bytes", "lost_names")
    )
    if lost is None:
        return ""
    if evidence.get("state") == "gone":
        del evidence["state"]
    if unsynced == 0 and not names:
        return "had no unsynced data"
    text = f"lost {count(lost, 'byte')}" if unsynced is None else f"lost {lost:,} of {count(unsynced, 'unsynced byte')}"
    if names:
        text += f" (and {count(names, 'directory change')})"
    if garbled:
        text += f", had {count(garbled, 'byte')} garbled"
    return text


def _names(names: Any) -> str:
    listed = [shown(name, 24) for name in list(names)[:MAX_NAMES]]
    if len(names) > MAX_NAMES:
        listed.append(f"{len(names) - MAX_NAMES} more")
    return joined(listed)


def _numbered_faults(indexes: Any) -> str:
    return f"{plural(len(indexes), 'fault')} {_names(indexes)}"


def _text(template: str) -> Phrase:
    return lambda value: template.format(shown(value, 160)) if value else ""


def _number(template: str, noun: str = "") -> Phrase:
    return lambda number: template.format(count(number, noun)) if number else ""


def _nodes(template: str) -> Phrase:
    return lambda names: template.format(_names(names)) if names else ""


def _either(if_true: str, if_false: str) -> Phrase:
    return lambda value: if_true if value else if_false


def _each(template: str) -> Phrase:
    return lambda entries: "; ".join(template.format(shown(key, 24), shown(one, 160)) for key, one in entries.items())


def _groups(groups: Any) -> str:
    if len(groups) == 1:
        return ""  # these are the targets, or all nodes
    return "split the cluster into " + " | ".join(" ".join(group) for group in groups)


def _cut_links(cut: Mapping[str, Any]) -> str:
    return ", ".join(f"{source} could not reach {joined(targets, 'or')}" for source, targets in cut.items())


def _changes(template: str) -> Phrase:
    """The operator writes a change as ``+r3 -r1``."""

    def in_words(change: str) -> str:
        steps = [
            ("adding " if sign == "+" else "removing ") + node for sign, node in re.findall(r"([+-])(\S+)", change)
        ]
        return joined(steps)

    return lambda changes: template.format(", then ".join(map(in_words, changes))) if changes else ""


_WITH_DICTIONARY: dict[str, Phrase] = {
    "cut_links": _cut_links,
    "given_up": _each("gave up on {}: {}"),
    "outcomes": _each("the action on {}: {}"),
}
_PHRASES: dict[str, Phrase] = _WITH_DICTIONARY | {
    "contradicted": _text("had no effect: {}"),
    "not_observed": _text("{}"),
    # Whether and why it began.
    "unsupported": _text("not supported: {}"),
    "error": _text("failed: {}"),
    "nobody": _text("{}"),
    "not_begun": _text("never began: {}"),
    "begun_again": _text("was tried again: {}"),
    "untouched": _text("{}"),
    "nobody_talks": _text("these nodes never send each other anything"),
    "overshadowed_by": lambda indexes: f"{_numbered_faults(indexes)} had left it nothing to affect",
    "trigger": _text("began at the event “{}”"),
    "triggered_by": _text("was triggered by {}"),
    "missed_until": _text("ended without its event, because {}"),
    "already_down": _nodes("found {} already down"),
    "already_paused": _nodes("found {} already paused"),
    "still_down": _nodes("another fault kept {} down"),
    "still_paused": _nodes("another fault kept {} paused"),
    "gone": _nodes("{} had been killed before it ended"),
    # Processes.
    "state": lambda state: _STATES[state],
    "confirmed": _either("", "did not show the expected state"),
    "incarnation": _number("restarted as incarnation {}"),
    "started": _nodes("restarted {}"),
    "restarted": _nodes("restarted {}"),
    "dead": _nodes("killed {}"),
    "killed": _number("killed {}", "node"),
    "cut": _number("cut the power of {}", "node"),
    "stopped": _number("paused {}", "node"),
    "restarting": _number("restarted {}", "node"),
    "missed_events": _number("{} had to wait for the resume", "event"),
    "signal": _text("got the signal {}"),
    "exit_code": lambda code: f"exited with code {code}",
    "said": _text("printed “{}”"),
    "killed_after_grace": _text("was killed after the grace period"),
    "stops": _number("was stopped {}", "time"),
    "stopped_ms": lambda ms: f"stood still for {span(ms * 1e6)}",
    "stutters": _text("ran in short bursts"),
    "step_cost_ns": lambda ns: f"each step took {span(ns)}",
    "hog_cpu_ms": lambda ms: f"busy loops used {span(ms * 1e6)} of processor time",
    "cpu_ms": lambda ms: f"got {span(ms * 1e6)}",
    "preempted": _number("was preempted {}", "time"),
    "name": _text("had its thread “{}” held"),
    # Disks.
    "appends_refused": _number("has had {} refused", "append"),
    "syncs_failed": _number("has had {} fail", "sync"),
    "syncs_slowed": _number("has had {} slowed", "sync"),
    "operations_failed": _number("has had {} fail", "disk operation"),
    "stopped_by_disk": _nodes("{} stopped at the disk error"),
    "wiped_files": _number("lost {}", "file"),
    "wiped_bytes": _number("{}", "byte"),
    "file": _text("had {} damaged"),
    "byte": lambda offset: f"had byte {offset:,} changed",
    "nothing_to_damage": _text("had no data to damage"),
    "intact": _nodes("left {} intact"),
    # Clocks, links, members and clients.
    "offset_ns": lambda ns: f"had its clock moved {'back' if ns < 0 else 'ahead'} by {span(abs(ns))}",
    "ahead_ms": lambda ms: f"had its clock {span(abs(ms) * 1e6)} {'behind' if ms < 0 else 'ahead'}",
    "rate": lambda rate: f"ran its clock at {rate:g} times the normal rate" if rate != 1 else "",
    "groups": _groups,
    "withholds": _text("had its incoming messages blocked"),
    "connections": _number("missed the messages of {} meanwhile", "connection"),
    "severed": _number("lost {} amid a message", "connection"),
    "asked_for": _changes("requested {}"),
    "in_force": _changes("completed {}"),
    "clients_paused": _number("paused {}", "client"),
    "operations": _number("sent {}", "extra request"),
}
