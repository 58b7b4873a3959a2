"""What a node that stays behind is no longer sent, and what it is sent over and over."""

from collections import Counter, defaultdict
from collections.abc import Iterable

from harness.failures.explaining.clues import DIRECT, LIKELY, POSSIBLE, STRONG, Clues, State
from harness.failures.explaining.evidence import CLIENTS
from harness.failures.explaining.scene import Scene
from harness.record.explanation import Event
from harness.record.observations import Message
from harness.text.lists import joined
from harness.text.times import instant, span
from nemesis.plan import SECOND

PERIOD_NS = 3 * SECOND
"""The traffic of this last period is compared with that of the other links, and of the time before the first fault."""
MAX_PER_LINK = 300
REGULAR = 3
"""How often a kind of message must occur in a period to count."""
MAX_REPEATED_KINDS = 4
SAMPLED = 20
MOST = 0.8

_Kinds = dict[str, list[Message]]


def examine_links(scene: Scene, until_ns: int, clues: Clues) -> None:
    subject = scene.subject
    nodes = subject.run.nodes
    behind = subject.nodes if 0 < len(subject.nodes) < len(nodes) else []
    recent = {node: _by_peer(scene, node, until_ns - PERIOD_NS, until_ns) for node in nodes}
    # A node that refuses its clients too, such as a removed one, does not show what is normal.
    compared = {node: recent[node] for node in nodes if node in behind or not _refuses_clients(scene, node, until_ns)}
    for sender in nodes:
        for receiver in behind:
            if receiver != sender and sender in compared:
                _add_missing(scene, sender, receiver, compared, until_ns, clues)
                _add_withheld(scene, receiver, sender, compared, until_ns, clues)
        if not recent[sender]:
            _add_silence(scene, sender, until_ns, clues)
    if subject.is_outage:
        _add_repeated(scene, recent, behind, clues)


def _by_peer(scene: Scene, node: str, from_ns: int, until_ns: int) -> dict[str, _Kinds]:
    to_peer: dict[str, list[Message]] = defaultdict(list)
    for message in scene.traffic.sent_by(node, from_ns, until_ns):
        if message.peer in scene.subject.run.nodes:
            to_peer[message.peer].append(message)
    return {peer: _by_kind(scene, messages[-MAX_PER_LINK:]) for peer, messages in to_peer.items()}


def _by_kind(scene: Scene, messages: Iterable[Message]) -> _Kinds:
    kinds: _Kinds = defaultdict(list)
    for message in messages:
        if message.size > 1:  # a single byte only keeps a connection alive
            for kind in sorted(scene.payloads.kinds(message)):
                kinds[kind].append(message)
    return dict(kinds)


def _add_missing(
    scene: Scene, sender: str, receiver: str, recent: dict[str, dict[str, _Kinds]], until_ns: int, clues: Clues
) -> None:
    """A kind of message that goes to all other nodes, and is no reply, should go to the receiver too."""
    sent = recent[sender]
    others = [node for node in recent if node not in (sender, *scene.subject.nodes)]
    served = [node for node in others if node in sent]
    if not served or 2 * len(served) <= len(others):
        return
    regular = [{kind for kind, same in sent[node].items() if len(same) >= REGULAR} for node in served]
    missing = [kind for kind in set.intersection(*regular) if kind not in sent.get(receiver, {})]
    series = {kind: sent[served[0]][kind] for kind in sorted(missing)}
    requests = recent[served[0]].get(sender, {}).values()
    unasked = [
        kind
        for kind, same in series.items()
        if not _are_reactions(scene, same) and not any(_follow_in_turn(same, asked) for asked in requests)
    ]
    if not unasked:
        return
    kind = max(unasked, key=lambda kind: len(series[kind]))
    example = min(reversed(series[kind]), key=lambda one: len(scene.payloads.kinds(one)))
    earlier = [one for one in scene.traffic.sent_by(sender, 0, until_ns) if one.peer == receiver][-10 * MAX_PER_LINK :]
    last = next((one for one in reversed(earlier) if kind in scene.payloads.kinds(one)), None)
    since = f"has sent none to {receiver} since {instant(last.time_ns)}" if last else f"sends none to {receiver}"
    text = f"keeps sending this kind of message to {joined(served)}, but {since}{scene.payloads.quoted(example)}"
    clues.add(DIRECT, Event(until_ns, sender, text, is_key=True, data=scene.payloads.unfolded(example)))
    clues.states.append(State(DIRECT, sender, until_ns))
    if last is not None:
        clues.lines.append(scene.clue(LIKELY, last, ", and no more of this kind afterwards"))
        clues.states.append(State(STRONG, sender, last.time_ns + SECOND))


def _add_withheld(
    scene: Scene, sender: str, receiver: str, recent: dict[str, dict[str, _Kinds]], until_ns: int, clues: Clues
) -> None:
    """What the node that is behind does not send, although the others do. Missing replies only show what it lacks."""
    others = [node for node in recent if node not in (receiver, *scene.subject.nodes)]
    by_kind: dict[str, dict[str, list[Message]]] = defaultdict(dict)
    for node in others:
        for kind, same in recent[node].get(receiver, {}).items():
            if len(same) >= REGULAR and kind not in recent[sender].get(receiver, {}):
                by_kind[kind][node] = same
    common = [senders for senders in by_kind.values() if 2 * len(senders) >= len(others)]
    own = [senders for senders in common if not any(_are_replies(scene, same) for same in senders.values())]
    # What a single node sends on a timer, such as a heartbeat, comes from a role that the others lack.
    own = [one for one in own if len(one) > 1 or all(_are_reactions(scene, same) for same in one.values())]
    if _refuses_clients(scene, sender, until_ns):  # then it has no requests to pass on
        own = [one for one in own if not any(_are_for_clients(scene, same) for same in one.values())]
    if not own or not recent[sender]:
        return
    senders = max(own, key=lambda senders: sum(map(len, senders.values())))
    example = next(iter(senders.values()))[-1]
    text = f"sends {receiver} no message of this kind, unlike {joined(list(senders))}"
    if receiver in recent[sender]:
        text += ", although it sends it others"
    data = scene.payloads.unfolded(example)
    clues.add(DIRECT, Event(until_ns, sender, text + scene.payloads.quoted(example), is_key=True, data=data))


def _senders_of_triggers(scene: Scene, messages: list[Message]) -> Counter[str]:
    triggers = (scene.traffic.trigger(message.node, message.time_ns, message.peer) for message in messages[-SAMPLED:])
    return Counter(trigger.node if trigger else "" for trigger in triggers)


def _are_replies(scene: Scene, messages: list[Message]) -> bool:
    senders = _senders_of_triggers(scene, messages)
    return senders[messages[0].peer] >= MOST * senders.total()


def _are_reactions(scene: Scene, messages: list[Message]) -> bool:
    """Whether they reply to their receiver, or pass a client's request on to it. No other node would get those."""
    senders = _senders_of_triggers(scene, messages)
    return max(senders[messages[0].peer], senders[CLIENTS]) >= MOST * senders.total()


def _are_for_clients(scene: Scene, messages: list[Message]) -> bool:
    senders = _senders_of_triggers(scene, messages)
    return 2 * senders[CLIENTS] >= senders.total()


def _follow_in_turn(replies: list[Message], requests: list[Message]) -> bool:
    """Whether each reply comes soon after a request of its own. It may wait for other nodes in between."""
    arrivals_ns = [one.arrived_ns for one in requests if one.arrived_ns is not None]
    if len(arrivals_ns) < MOST * len(replies):
        return False
    following = 0
    for reply in replies:
        nearest_ns = min(arrivals_ns, key=lambda time_ns: abs(time_ns - reply.time_ns))
        following += nearest_ns <= reply.time_ns
    return following >= MOST * len(replies)


def _refuses_clients(scene: Scene, node: str, until_ns: int) -> bool:
    ops = [op for op in scene.subject.run.history if op.node == node and 0 <= until_ns - op.time_ns <= PERIOD_NS]
    return sum(op.type == "fail" for op in ops) > MOST * len(ops)


def _add_silence(scene: Scene, node: str, until_ns: int, clues: Clues) -> None:
    nodes = scene.subject.run.nodes
    sent = [one for one in scene.traffic.sent_by(node, 0, until_ns) if one.peer in nodes]
    if sent and scene.next_end_ns(node, sent[-1].time_ns) >= until_ns:
        text = f"has sent nothing to another node since {instant(sent[-1].time_ns)}"
        clues.add(STRONG, Event(until_ns, node, text))
        clues.states.append(State(STRONG, node, until_ns))


def _add_repeated(scene: Scene, recent: dict[str, dict[str, _Kinds]], behind: list[str], clues: Clues) -> None:
    """Nodes that go round in circles exchange messages that they did not need when all was well."""
    healthy_ns = scene.subject.healthy_ns
    usual = {
        kind
        for node in recent
        for kinds in _by_peer(scene, node, max(0, healthy_ns - PERIOD_NS), healthy_ns).values()
        for kind in kinds
    }
    series = [same for sent in recent.values() for kinds in sent.values() for same in kinds.values()]
    series = [same for same in series if len(same) >= REGULAR and scene.payloads.kind(same[-1]) not in usual]
    series.sort(key=lambda same: (not {same[0].node, same[0].peer} & set(behind), -len(same)))
    shown: set[str] = set()
    for same in series:
        last = same[-1]
        kind = scene.payloads.kind(last)
        if kind in shown or len(shown) == MAX_REPEATED_KINDS:
            continue
        shown.add(kind)
        remark = f", one of {len(same):,} like it in {span(last.time_ns - same[0].time_ns)}"
        is_involved = not behind or last.node in behind or last.peer in behind
        clues.lines.append(scene.clue(STRONG if is_involved else POSSIBLE, last, remark))
