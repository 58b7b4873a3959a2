"""What the nodes do and wait for during an outage. Whatever they also waited for when healthy is left out."""

from collections import Counter
from collections.abc import Iterator

from harness.checkers.recording import Op
from harness.failures.explaining.clues import DIRECT, LIKELY, STRONG, Clues, State
from harness.failures.explaining.decoding.kinds import shape
from harness.failures.explaining.logs import kind_of_line
from harness.failures.explaining.quoting import log_text
from harness.failures.explaining.scene import Scene
from harness.failures.explaining.subject import Subject
from harness.record.explanation import Event
from harness.record.log_lines import LogLine
from harness.record.observations import Connection, PendingCall, Waits
from harness.text.lists import joined
from harness.text.plurals import count
from harness.text.times import instant, span
from nemesis.plan import SECOND

LONG_NS = SECOND
LAST_PERIOD_NS = 5 * SECOND
MAX_PER_NODE = 3
LATER_FACTOR = 0.8
"""Each further line of one sort about a node weighs this much less."""
ONSET_NS = SECOND // 2
"""What stopped the system has usually happened by this time after its last success."""
_TROUBLES = {
    "connecting": "has been connecting to {peer} for {age}",
    "retransmitting": "has been retransmitting to {peer} for {age}",
    "unread": "has not read what {peer} sent {age} ago",
    "unaccepted": "has not accepted a connection that {peer} opened {age} ago",
    "half-open": "keeps a connection to {peer} that a power cut has ended there; it has been silent for {age}",
}


def examine_outage(scene: Scene, clues: Clues) -> None:
    subject = scene.subject
    for node in subject.run.nodes:
        clues.states.append(State(weight_at(node, subject), node, subject.stuck_ns))
        clues.states.append(State(weight_at(node, subject), node, subject.began_ns + ONSET_NS))
        starts_ns = [
            fault.start_ns for fault in subject.run.faults if 0 <= fault.start_ns - subject.began_ns <= ONSET_NS
        ]
        clues.absences += [State(weight_at(node, subject), node, time_ns) for time_ns in (subject.began_ns, *starts_ns)]
    for waits in scene.evidence.waits:
        if waits.time_ns < subject.stuck_ns:
            continue
        texts = list(_troubled_connections(waits)) if waits.is_running else ["is not running"]
        for position, text in enumerate(texts[:MAX_PER_NODE]):
            clues.add(STRONG * LATER_FACTOR**position, Event(subject.stuck_ns, waits.node, text))
    _add_answers(subject, clues)
    _add_repeated_lines(subject, clues)


def weight_at(node: str, subject: Subject) -> float:
    """The violation may name the nodes that are stuck."""
    return DIRECT if node in subject.nodes or not subject.nodes else LIKELY


def _troubled_connections(waits: Waits) -> Iterator[str]:
    groups: dict[tuple[str, str], list[Connection]] = {}
    for connection in waits.connections:
        if connection.age_ns >= LONG_NS:
            groups.setdefault((connection.trouble, connection.peer), []).append(connection)
    for (trouble, peer), same in groups.items():
        oldest = max(same, key=lambda connection: connection.age_ns)
        text = _TROUBLES[trouble].format(peer="a client" if peer == "clients" else peer, age=span(oldest.age_ns))
        others = f", {count(len(same), 'connection')}" if len(same) > 1 else ""
        yield f"{text} (port {oldest.port}{others})"


def add_long_calls(subject: Subject, waits: Waits, healthy: Waits | None, clues: Clues) -> None:
    """For a node without stacks."""
    for position, text in enumerate(list(_long_calls(waits, healthy))[:MAX_PER_NODE]):
        clues.add(STRONG * LATER_FACTOR**position, Event(subject.stuck_ns, waits.node, text))


def _long_calls(waits: Waits, healthy: Waits | None) -> Iterator[str]:
    usual = Counter(map(_kind, healthy.calls if healthy else ()))
    groups: dict[tuple[str, str], list[PendingCall]] = {}
    for call in waits.calls:
        if call.age_ns >= LONG_NS and not call.has_timeout:
            groups.setdefault(_kind(call), []).append(call)
    for (name, target), same in groups.items():
        if (name, target) in usual:
            continue
        on = f" on {target}" if target else ""
        longest = span(max(call.age_ns for call in same))
        yield f"has {count(len(same), 'thread')} waiting in {name}{on} without a timeout, for up to {longest}"


def _kind(call: PendingCall) -> tuple[str, str]:
    return call.call, call.target


def _add_answers(subject: Subject, clues: Clues) -> None:
    """How the operations of the last seconds have ended, and since when they end so."""
    history = [op for op in subject.run.history if subject.since_ns <= op.start_ns <= subject.stuck_ns]
    by_outcome: dict[str, list[Op]] = {}
    for op in history:
        by_outcome.setdefault("" if op.type == "ok" else shape(op.error or "no answer"), []).append(op)
    since_ns = subject.stuck_ns - LAST_PERIOD_NS
    recent = {outcome: [op for op in ops if op.start_ns >= since_ns] for outcome, ops in by_outcome.items()}
    commonest = sorted((outcome for outcome in recent if recent[outcome]), key=lambda outcome: -len(recent[outcome]))
    for position, outcome in enumerate(commonest[:MAX_PER_NODE]):
        ops = recent[outcome]
        amounts = [f"{number:,} × {function}" for function, number in Counter(op.f for op in ops).most_common()]
        nodes = sorted({op.node for op in ops if op.node})
        where = f" at {joined(nodes)}" if nodes else ""
        ending = "succeeded"
        if outcome:
            first_ns = by_outcome[outcome][0].time_ns
            ending = f"ended in `{log_text(ops[-1].error or 'no answer')}`, as they have since {instant(first_ns)}"
        text = f"in the last {span(LAST_PERIOD_NS)}, {joined(amounts)}{where} {ending}"
        clues.add(STRONG * LATER_FACTOR**position, Event(subject.stuck_ns, "", text, "client"))


def _add_repeated_lines(subject: Subject, clues: Clues) -> None:
    """A node that goes round in circles usually says so."""
    logs = subject.run.logs
    usual = {kind_of_line(line) for line in logs if 0 <= line.time_ns <= subject.healthy_ns}
    working = [node for node in subject.run.nodes if subject.nodes and node not in subject.nodes]
    recent = [line for line in logs if subject.stuck_ns - LAST_PERIOD_NS <= line.time_ns <= subject.stuck_ns]
    if len(working) > 1:
        usual |= set.intersection(*({kind_of_line(line) for line in recent if line.node == node} for node in working))
    for node in subject.run.nodes:
        by_kind: dict[str, list[LogLine]] = {}
        for line in logs:
            if line.node == node and subject.since_ns <= line.time_ns <= subject.stuck_ns and line.text[:1].strip():
                by_kind.setdefault(kind_of_line(line), []).append(line)
        unusual = [same for kind, same in by_kind.items() if kind not in usual and len(same) > 2]
        ongoing = [same for same in unusual if same[-1].time_ns >= subject.stuck_ns - LAST_PERIOD_NS]
        ongoing.sort(key=len, reverse=True)
        for position, same in enumerate(ongoing[:MAX_PER_NODE]):
            last = same[-1]
            text = f"logged this kind of line {len(same):,} times since {instant(same[0].time_ns)}: `{log_text(last.text)}`"
            weight = weight_at(node, subject) * STRONG * LATER_FACTOR**position
            clues.add(weight, Event(last.time_ns, node, text), last)
