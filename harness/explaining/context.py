"""The violation's own events, and the faults, restarts and changes of the leader before it."""

from harness.checkers.recording import InjectedFault, seconds
from harness.explaining.clues import DECISIVE, IMPORTANT, PROOF, USEFUL, Clues
from harness.explaining.evidence import Evidence
from harness.explaining.quoting import log_text
from harness.explaining.subject import Subject
from harness.record.explanation import Event
from nemesis.describe import parameters_in_words

_ARMED_FAULTS = ("sync_error", "io_error")
_STOPPING_FAULTS = ("kill", "power", "terminate")
_INSTANT_FAULTS = (*_STOPPING_FAULTS, "action", "wipe", "corrupt")


def add_proof(subject: Subject, clues: Clues) -> None:
    for event in subject.proof:
        text = event["text"]
        if event["kind"] == "log":
            text = f"logged `{log_text(text)}`"
        elif event["kind"] == "operation" and not text.rpartition("(")[2].startswith(("failed", "no answer")):
            text = f"answered {text}"
        is_operation = event["kind"] == "operation"
        line = Event(event["time_ns"], event["node"], text, "client" if is_operation else "node", is_key=True)
        clues.add(PROOF + 1, line)


def add_faults(subject: Subject, clues: Clues) -> None:
    """The latest faults weigh most, and those that a rerun has shown to be needed."""
    needed = {event["fault"] for event in subject.violation.events if event.get("needed")}
    faults = [fault for fault in subject.run.faults if fault.start_ns <= subject.until_ns]
    faults = [fault for fault in faults if fault.end_ns >= subject.since_ns or fault.index in needed]
    for age, fault in enumerate(reversed(faults)):
        weight = PROOF if fault.index in needed else DECISIVE + 5 - 3 * age
        clues.add(USEFUL if fault.kind == "surge" else weight, _fault_event(fault, subject))


def _fault_event(fault: InjectedFault, subject: Subject) -> Event:
    text = str(fault)
    if parameters := _parameters(fault, subject):
        text += f" ({parameters})"
    if fault.kind in _ARMED_FAULTS:
        text += f", between now and {seconds(fault.end_ns)}"
    elif fault.kind in _STOPPING_FAULTS and fault.start_ns < fault.end_ns <= subject.until_ns:
        text += f", down until {seconds(fault.end_ns)}"
    elif fault.kind not in _INSTANT_FAULTS and fault.end_ns > fault.start_ns:
        text += f", until {seconds(fault.end_ns)}"
    nodes = tuple(node for node in subject.run.nodes if fault.hit(node))
    return Event(fault.start_ns, "", text, "fault", fault.end_ns, nodes=nodes)


def _parameters(fault: InjectedFault, subject: Subject) -> str:
    """Such as the direction and size of a clock's jump."""
    planned = subject.plan.faults
    if not 0 <= fault.index < len(planned) or fault.kind in ("action", "partition", "surge"):
        return ""
    return parameters_in_words(planned[fault.index])


def add_restarts(subject: Subject, evidence: Evidence, clues: Clues) -> None:
    recent = [one for one in evidence.lifecycle if one.time_ns >= max(0, subject.since_ns)]
    starts = [one for one in recent if one.event == "start"]
    for age, start in enumerate(reversed(starts)):
        weight = IMPORTANT + 5 if start.node in subject.nodes else USEFUL + 5
        clues.add(weight - 3 * age, Event(start.time_ns, start.node, "started again"), start)
    exits = [one for one in subject.run.exits if subject.since_ns <= one.time_ns <= subject.until_ns]
    for age, one in enumerate(reversed(exits)):
        clues.add(IMPORTANT - 5 * age, Event(one.time_ns, one.node, f"exited with code {one.code}"))
    leaders = [entry for entry in subject.run.leaders if entry[0] <= subject.until_ns]
    for age, (time_ns, node) in enumerate(reversed(leaders)):
        if time_ns >= subject.since_ns or not age or leaders[-age][0] >= subject.since_ns:
            clues.add(USEFUL - 4 - 3 * age, Event(time_ns, node, "was reported as the leader"))
