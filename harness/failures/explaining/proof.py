"""The violation's own events, and what their nodes were doing. The walk begins there."""

from harness.failures.explaining.answers import add_answer
from harness.failures.explaining.clues import CERTAIN, DIRECT, LIKELY, STRONG, WEAK, Clues, State
from harness.failures.explaining.evidence import CLIENTS
from harness.failures.explaining.phrasing import as_answered
from harness.failures.explaining.quoting import log_text
from harness.failures.explaining.scene import Scene
from harness.failures.explaining.subject import Subject
from harness.record.explanation import Event, Lane
from harness.record.log_lines import LogLine


def add_proof(subject: Subject, clues: Clues) -> None:
    """The violation's own events."""
    for event in subject.proof:
        text = event["text"]
        line = None
        if event["kind"] == "log":
            text = f"logged `{log_text(text)}`"
            line = _logged_line(subject, event["node"], event["time_ns"], event["text"])
        elif event["kind"] == "operation" and not text.rpartition("(")[2].startswith(("failed", "no answer")):
            text = as_answered(text)
        lane: Lane = "client" if event["kind"] == "operation" else "node"
        weight = CERTAIN
        if subject.is_outage and lane == "client":  # the headline has the attempts
            weight = LIKELY if event["time_ns"] <= subject.began_ns else WEAK
        clues.add(weight, Event(event["time_ns"], event["node"], text, lane, is_key=weight == CERTAIN), line)


def add_states(subject: Subject, clues: Clues) -> None:
    """The violation depends on the state of the nodes at which it showed."""
    wrong_ns = subject.proof[-1]["time_ns"] if subject.proof else None
    if subject.answer is not None and subject.proof[-1]["kind"] == "operation" and not subject.is_outage:
        wrong_ns = subject.answer.time_ns
    for event in subject.proof:
        if event["node"] in subject.run.nodes:
            is_wrong = event["time_ns"] == wrong_ns
            weight = CERTAIN if is_wrong or event["kind"] == "log" else LIKELY
            clues.states.append(State(weight, event["node"], event["time_ns"]))
    if not subject.proof:
        weight = DIRECT if subject.has_only_digests else CERTAIN  # they have differed for long
        clues.states += [State(weight, node, subject.until_ns) for node in subject.nodes]


def _logged_line(subject: Subject, node: str, time_ns: int, text: str) -> LogLine | None:
    same = (line for line in subject.run.logs if line.time_ns == time_ns and line.node == node)
    return next((line for line in same if line.text.startswith(text.removesuffix("…"))), None)


def add_triggers(scene: Scene, clues: Clues) -> None:
    """The messages that led to the violation's log lines, however routine they look."""
    subject = scene.subject
    for event in subject.proof:
        if event["kind"] == "log" and (trigger := scene.traffic.trigger(event["node"], event["time_ns"])):
            clues.lines.append(scene.clue(DIRECT, trigger))
            if trigger.node != CLIENTS:
                clues.states.append(State(STRONG, trigger.node, trigger.time_ns))
    if subject.answer is not None and not subject.is_outage and not subject.is_crash:
        add_answer(scene, subject.answer, clues)
