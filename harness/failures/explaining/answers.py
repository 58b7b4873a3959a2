"""The messages that led to a wrong answer."""

from collections import Counter
from collections.abc import Callable, Hashable, Set

from harness.checkers.recording import Op
from harness.failures.explaining.clues import CERTAIN, DIRECT, LIKELY, POSSIBLE, Clues, State
from harness.failures.explaining.evidence import CLIENTS
from harness.failures.explaining.phrasing import is_late
from harness.failures.explaining.scene import Scene
from harness.failures.explaining.traffic import arrival_ns
from harness.record.observations import Message
from harness.text.lists import joined
from harness.text.times import instant, span
from nemesis.plan import SECOND

MAX_CHAIN = 4
CHAIN_DECAY = 0.93
MAX_REPEATS = 4
"""An identifier that is sent more often names a node or a session, not a request."""
ECHO_NS = 3 * SECOND
"""How long before an operation a request may have been sent whose reply arrives during it."""
MAX_SEARCHED = 3000
COMPARED_OPERATIONS = (5, 40)
AWAITED_SHARE = 0.7
"""An operation waits for a kind of message if that arrives during this share of the operations like it."""

Identifiers = Callable[[Message], Set[Hashable]]


def add_answer(scene: Scene, op: Op, clues: Clues) -> None:
    """A message that is older than the request cannot have been meant for it."""
    assert op.node is not None
    if not any(CLIENTS not in (one.node, one.peer) and one.node != one.peer for one in scene.evidence.messages):
        return  # the nodes do not talk to each other
    awaited = _awaited_kinds(scene, op)
    chain = (
        _echoed_exchange(scene, op, scene.payloads.identifiers, kinds=None)
        or _retried_exchange(scene, op)
        or _echoed_exchange(scene, op, scene.payloads.counters, awaited)
        or _chain(scene, op)
    )
    is_suspect = bool(chain) and chain[0].time_ns < op.start_ns
    weight = DIRECT
    for message in chain:
        remark = " again" if is_suspect and _is_sent_again(scene, message, chain) else ""
        if message.time_ns < op.start_ns <= arrival_ns(message):
            remark += f", {span(op.start_ns - message.time_ns)} before the {op.f} began"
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


def _awaited_kinds(scene: Scene, op: Op) -> set[str]:
    """The kinds of messages that the node usually gets before it answers such an operation."""
    assert op.node is not None
    fewest, most = COMPARED_OPERATIONS
    history = scene.subject.run.history
    earlier = [
        one for one in history if (one.f, one.node, one.type) == (op.f, op.node, "ok") and one.time_ns < op.time_ns
    ]
    counts: Counter[str] = Counter()
    for one in earlier[-most:]:
        arrived = scene.traffic.arrived_at(op.node, one.start_ns, one.time_ns)
        counts.update(
            {kind for message in arrived if message.node != CLIENTS for kind in scene.payloads.kinds(message)}
        )
    needed = max(fewest, AWAITED_SHARE * len(earlier[-most:]))
    return {kind for kind, number in counts.items() if number >= needed}


def _echoed_exchange(scene: Scene, op: Op, identifiers: Identifiers, kinds: Set[str] | None) -> list[Message]:
    """The last reply during the operation that quotes an identifier of the node's own, and the requests with it.

    This is more certain than ``_chain``, since many messages may arrive together. Numbers are often equal by chance, so
    they identify a request only in replies of certain ``kinds``.
    """
    assert op.node is not None
    answer = scene.traffic.answer_to(op)
    until_ns = answer.time_ns if answer else op.time_ns
    since_ns = op.start_ns - ECHO_NS
    first_seen: dict[Hashable, Message] = {}
    sent = [one for one in scene.traffic.sent_by(op.node, since_ns, until_ns) if one.peer != CLIENTS][-MAX_SEARCHED:]
    arrived = [one for one in scene.traffic.arrived_at(op.node, since_ns, until_ns) if one.node != CLIENTS]
    arrived = arrived[-MAX_SEARCHED:]
    for message in sorted((*sent, *arrived), key=lambda one: one.number):
        for identifier in identifiers(message):
            first_seen.setdefault(identifier, message)
    replies = [one for one in arrived if arrival_ns(one) >= op.start_ns]
    if kinds is not None:
        replies = [one for one in replies if not kinds.isdisjoint(scene.payloads.kinds(one))]
    for reply in reversed(replies):
        # An older identifier, such as that of a session, is in other requests too.
        for identifier in sorted(identifiers(reply), key=lambda one: (-first_seen[one].number, repr(one))):
            first = first_seen[identifier]
            own_kinds = scene.payloads.kinds(first)
            having = (one for one in sent if identifier in identifiers(one))
            requests = [one for one in having if one.peer == reply.node and scene.payloads.kinds(one) & own_kinds]
            if first.node == op.node and 0 < len(requests) <= MAX_REPEATS:
                return [reply, *reversed(requests)]
    return []


def _retried_exchange(scene: Scene, op: Op) -> list[Message]:
    """A late reply, and the retry and the first attempt of the peer's request whose identifier it quotes.

    The reply was sent before the node got the retry, but arrived after it. So the node cannot tell that it is old.
    """
    assert op.node is not None
    answer = scene.traffic.answer_to(op)
    arrived = scene.traffic.arrived_at(op.node, op.start_ns - ECHO_NS, answer.time_ns if answer else op.time_ns)
    attempts: dict[Hashable, list[Message]] = {}
    found: list[Message] = []
    for message in [one for one in arrived if one.node != CLIENTS][-MAX_SEARCHED:]:
        for identifier in sorted(scene.payloads.identifiers(message), key=repr):
            same = attempts.setdefault(identifier, [])
            if not same or (message.node, message.content) == (same[0].node, same[0].content):
                same.append(message)
                continue
            is_older_than_op = message.time_ns < op.start_ns <= arrival_ns(message)
            answers_earlier_attempt = arrival_ns(same[0]) <= message.time_ns < arrival_ns(same[-1])
            if is_older_than_op and answers_earlier_attempt and len(same) <= MAX_REPEATS:
                found = [message, same[-1], same[0]]
    return found


def _is_sent_again(scene: Scene, message: Message, chain: list[Message]) -> bool:
    earlier = [one for one in chain if one.number < message.number and one.node == message.node]
    earlier = [one for one in earlier if scene.payloads.kinds(one) & scene.payloads.kinds(message)]
    identifiers = scene.payloads.identifiers(message)
    is_equal = any(one.content == message.content != b"" for one in earlier)
    return is_equal or any(scene.payloads.identifiers(one) & identifiers for one in earlier)


def _contact(scene: Scene, op: Op, chain: list[Message]) -> str:
    assert op.node is not None
    peers = [node for node in scene.subject.run.nodes if node != op.node]
    sent_to = {message.peer for message in scene.traffic.sent_by(op.node, op.start_ns, op.time_ns)}
    last_ns = {message.node: arrival_ns(message) for message in scene.traffic.arrived_at(op.node, 0, op.time_ns)}
    asked = [peer for peer in peers if peer in sent_to]
    heard = [peer for peer in peers if last_ns.get(peer, -1) >= op.start_ns]
    text = f"During that {op.f}, which began at {instant(op.start_ns)}, {op.node} "
    text += f"sent to {joined(asked) or 'no other node'} and heard from {joined(heard) or 'no other node'}."
    if chain and chain[0].time_ns < op.start_ns and is_late(chain[0]):
        text += f" It answered after receiving a message that {chain[0].node} had sent before the {op.f} began."
    elif not heard and (silent := [peer for peer in peers if peer in last_ns]):
        ages = [f"{peer} {span(op.start_ns - last_ns[peer])}" for peer in silent]
        text += f" It had last heard from {joined(ages)} before."
    return text
