"""What a wrong answer, a wrong log line or a crash depends on directly. The walk begins there."""

from collections.abc import Sequence

from harness.checkers.recording import Op, listed, seconds
from harness.explaining.clues import CERTAIN, DIRECT, LIKELY, POSSIBLE, STRONG, WEAK, Clues, State
from harness.explaining.evidence import CLIENTS
from harness.explaining.file_history import is_damage
from harness.explaining.payloads import Payload, numbers_in
from harness.explaining.phrasing import is_late
from harness.explaining.quoting import log_text
from harness.explaining.scene import Scene
from harness.explaining.subject import Subject
from harness.explaining.traffic import IDLE_NS, arrival_ns
from harness.record.explanation import Event, Lane
from harness.record.log_lines import LogLine
from harness.record.observations import FileCall, Lifecycle, Message
from nemesis.plan import MILLISECOND, SECOND
from reports.wording import span

MAX_CHAIN = 4
CHAIN_DECAY = 0.93
MAX_REPEATS = 4
"""An identifier that is sent more often names a node or a session, not a request."""
ECHO_NS = 3 * SECOND
LAST_OPERATIONS = 6
PAUSE_NS = 20 * MILLISECOND
STARTING_CHANGES = 60
"""A process that has changed its files less often may still have been starting."""
DISTINCTIVE_NUMBER = 10
MAX_SEARCHED = 3000


def add_proof(subject: Subject, clues: Clues) -> None:
    """The violation's own events."""
    for event in subject.proof:
        text = event["text"]
        line = None
        if event["kind"] == "log":
            text = f"logged `{log_text(text)}`"
            line = _logged_line(subject, event["node"], event["time_ns"], event["text"])
        elif event["kind"] == "operation" and not text.rpartition("(")[2].startswith(("failed", "no answer")):
            text = f"answered {text}"
        lane: Lane = "client" if event["kind"] == "operation" else "node"
        weight = CERTAIN
        if subject.is_outage and lane == "client":  # the headline has the attempts
            weight = LIKELY if event["time_ns"] <= subject.began_ns else WEAK
        clues.add(weight, Event(event["time_ns"], event["node"], text, lane, is_key=weight == CERTAIN), line)


def add_states(subject: Subject, clues: Clues) -> None:
    """The violation depends on the state of the nodes at which it showed."""
    for event in subject.proof:
        if event["node"] in subject.run.nodes:
            is_last = event["time_ns"] == subject.proof[-1]["time_ns"]
            weight = CERTAIN if is_last or event["kind"] == "log" else LIKELY
            clues.states.append(State(weight, event["node"], event["time_ns"]))
    if not subject.proof:
        clues.states += [State(CERTAIN, node, subject.until_ns) for node in subject.nodes]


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
        _add_answer(scene, subject.answer, clues)


def _add_answer(scene: Scene, op: Op, clues: Clues) -> None:
    """The messages that led to the wrong answer. One that is older than the request cannot have been meant for it."""
    assert op.node is not None
    if not any(CLIENTS not in (one.node, one.peer) and one.node != one.peer for one in scene.evidence.messages):
        return  # the nodes do not talk to each other
    chain = _echoed_exchange(scene, op) or _chain(scene, op)
    is_suspect = bool(chain) and chain[0].time_ns < op.start_ns
    weight = DIRECT
    for message in chain:
        remark = ""
        if message.time_ns < op.start_ns <= arrival_ns(message):
            remark = f", {span(op.start_ns - message.time_ns)} before the {op.f} began"
        elif is_suspect and message.node == op.node and _is_sent_again(scene, message, chain):
            remark = " again"
        is_telling = is_suspect or message is chain[0]
        clues.lines.append(scene.clue(weight if is_telling else weight * POSSIBLE, message, remark))
        clues.states.append(State(weight * (LIKELY if is_suspect else CERTAIN), message.node, message.time_ns))
        weight *= CHAIN_DECAY
    clues.summary.append(_contact(scene, op, chain))


def _chain(scene: Scene, op: Op) -> list[Message]:
    """The message that the node was handling when it answered, the one that had led to that, and so on."""
    chain: list[Message] = []
    message = scene.traffic.answer_to(op)
    while message is not None and len(chain) < MAX_CHAIN:
        message = scene.traffic.trigger(message.node, message.time_ns, message.peer)
        if message is None or message.node == CLIENTS or (not chain and arrival_ns(message) < op.start_ns):
            break
        chain.append(message)
    return chain


def _echoed_exchange(scene: Scene, op: Op) -> list[Message]:
    """The last reply during the operation that quotes an identifier of the node's own, and the requests with it.

    This is more certain than ``_chain``, since many messages may arrive together.
    """
    assert op.node is not None
    answer = scene.traffic.answer_to(op)
    until_ns = answer.time_ns if answer else op.time_ns
    since_ns = op.start_ns - ECHO_NS
    first_seen: dict[str | bytes, Message] = {}
    sent = [one for one in scene.traffic.sent_by(op.node, since_ns, until_ns) if one.peer != CLIENTS][-MAX_SEARCHED:]
    arrived = [one for one in scene.traffic.arrived_at(op.node, since_ns, until_ns) if one.node != CLIENTS][
        -MAX_SEARCHED:
    ]
    for message in sorted((*sent, *arrived), key=lambda one: one.number):
        for identifier in scene.payloads.identifiers(message):
            first_seen.setdefault(identifier, message)
    for reply in reversed([one for one in arrived if arrival_ns(one) >= op.start_ns]):
        for identifier in sorted(scene.payloads.identifiers(reply), key=repr):
            first = first_seen[identifier]
            kind = scene.payloads.kind(first)
            having = (one for one in sent if identifier in scene.payloads.identifiers(one))
            requests = [one for one in having if one.peer == reply.node and scene.payloads.kind(one) == kind]
            if first.node == op.node and 0 < len(requests) <= MAX_REPEATS:
                return [reply, *reversed(requests)]
    return []


def _is_sent_again(scene: Scene, message: Message, chain: list[Message]) -> bool:
    earlier = (one for one in chain if one.number < message.number and one.node == message.node)
    return any(scene.payloads.identifiers(one) & scene.payloads.identifiers(message) for one in earlier)


def _contact(scene: Scene, op: Op, chain: list[Message]) -> str:
    assert op.node is not None
    peers = [node for node in scene.subject.run.nodes if node != op.node]
    sent_to = {message.peer for message in scene.traffic.sent_by(op.node, op.start_ns, op.time_ns)}
    last_ns = {message.node: arrival_ns(message) for message in scene.traffic.arrived_at(op.node, 0, op.time_ns)}
    asked = [peer for peer in peers if peer in sent_to]
    heard = [peer for peer in peers if last_ns.get(peer, -1) >= op.start_ns]
    text = f"During that {op.f}, which began at {seconds(op.start_ns)}, {op.node} "
    text += f"sent to {listed(asked) or 'no other node'} and heard from {listed(heard) or 'no other node'}."
    if chain and chain[0].time_ns < op.start_ns and is_late(chain[0]):
        text += f" It answered after receiving a message that {chain[0].node} had sent before the {op.f} began."
    elif not heard and (silent := [peer for peer in peers if peer in last_ns]):
        ages = [f"{peer} {span(op.start_ns - last_ns[peer])}" for peer in silent]
        text += f" It had last heard from {listed(ages)} before."
    return text


def add_crash(scene: Scene, clues: Clues) -> None:
    subject = scene.subject
    if not subject.is_crash or not subject.nodes:
        return
    node = subject.nodes[0]
    crashed_ns = min((event["time_ns"] for event in subject.proof), default=subject.until_ns)
    if trigger := scene.traffic.trigger(node, crashed_ns):
        clues.lines.append(scene.clue(STRONG, trigger))
    start = scene.last_start(node, crashed_ns)
    calls = scene.files(node).calls(start.time_ns if start else 0, subject.until_ns)
    changes = [call for call in calls if call.operation != "read"]
    end = scene.last_end(node, start.time_ns) if start else None
    if start and end and len(changes) < STARTING_CHANGES:
        clues.lines.append(scene.clue(DIRECT, start))
        _add_recovery(scene, [call for call in calls if call.operation == "read"], clues)
        _add_interrupted_work(scene, _first_end(scene, end), clues)
    for call in [call for call in changes if call.time_ns >= crashed_ns - IDLE_NS][-1:]:
        clues.lines.append(scene.clue(STRONG, call))
    _add_numbers(scene, node, crashed_ns, clues)


def _first_end(scene: Scene, end: Lifecycle) -> Lifecycle:
    """Skip the incarnations that have changed nothing."""
    while (start := scene.last_start(end.node, end.time_ns)) and (earlier := scene.last_end(end.node, start.time_ns)):
        if any(call.operation != "read" for call in scene.files(end.node).calls(start.time_ns, end.time_ns)):
            break
        end = earlier
    return end


def _add_recovery(scene: Scene, reads: list[FileCall], clues: Clues) -> None:
    """The last read has usually ended the start. The first read of that file is often a header that directed it."""
    if not reads:
        return
    files = scene.files(reads[0].node)
    last = reads[-1]
    same_file = [read for read in reads if read.path == last.path]
    is_end_of_file = len(same_file) > 1 and not last.size and last.asked != same_file[-2].asked
    if is_end_of_file and last.offset == last.file_size:  # it has only read the whole file
        last = same_file[-2]
    clues.lines += [scene.clue(DIRECT, last), scene.clue(STRONG, same_file[0])]
    for read in {read.path: read for read in reversed(reads)}.values():
        is_damaged = any(map(is_damage, files.earlier_steps(read)))
        clues.lines.append(scene.clue(LIKELY if is_damaged else POSSIBLE, read))


def _add_interrupted_work(scene: Scene, end: Lifecycle, clues: Clues) -> None:
    """What the previous incarnation did last is what it may have left half done."""
    clues.lines.append(scene.clue(DIRECT, end))
    clues.states.append(State(STRONG, end.node, end.time_ns))
    changes = [call for call in scene.files(end.node).calls(0, end.time_ns) if call.operation != "read"]
    weight = DIRECT
    busy_since_ns = end.time_ns
    for call in reversed(changes[-LAST_OPERATIONS:]):
        is_unfinished = call.operation == "sync" and call.ended_ns is None
        if not is_unfinished and (call.ended_ns or call.time_ns) < busy_since_ns - PAUSE_NS:
            weight *= POSSIBLE  # that work had been finished
        clues.lines.append(scene.clue(weight, call))
        busy_since_ns = call.time_ns
        weight *= CHAIN_DECAY


def _add_numbers(scene: Scene, node: str, crashed_ns: int, clues: Clues) -> None:
    """An error message often quotes the number that the program could not accept. Find where the node got it."""
    printed = [log_text(event["text"]) for event in scene.subject.proof if event["kind"] == "log"]
    numbers = {number for text in printed for number in numbers_in(text) if number >= DISTINCTIVE_NUMBER}
    if not numbers:
        return
    writes = [call for call in scene.files(node).calls(0, crashed_ns) if call.operation == "write"][-MAX_SEARCHED:]
    messages = [one for one in scene.traffic.arrived_at(node, 0, crashed_ns) if one.node != CLIENTS][-MAX_SEARCHED:]
    lines = [line for line in scene.logs.between(node, 0, crashed_ns - 1)[-MAX_SEARCHED:] if scene.logs.is_change(line)]
    sources: list[tuple[float, Sequence[Payload]]] = [(STRONG, writes), (LIKELY, messages)]
    for number in sorted(numbers)[-MAX_REPEATS:]:
        for weight, payloads in sources:
            having = (payload for payload in reversed(payloads) if number in scene.payloads.numbers(payload))
            if found := next(having, None):
                clues.lines.append(scene.clue(weight, found))
        logged = [line for line in lines if number in numbers_in(log_text(line.text))]
        clues.lines += [scene.clue(STRONG, line) for line in logged[-2:]]
