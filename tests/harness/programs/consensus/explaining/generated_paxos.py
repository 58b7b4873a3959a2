"""Generates the observations and logs of a Multi-Paxos, and knows which message belongs to which step.

Its numbers are small, so ballots, instances and senders are often equal. Agents read many messages at once.
"""

import heapq
import json
import pickle
import random
import xmlrpc.client
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field
from itertools import count
from pathlib import Path

import msgpack

from harness.failures.explaining.evidence import Evidence
from harness.programs.consensus.checkers.printed_record import ConsensusRecord
from harness.programs.consensus.system import Declaration
from harness.record.log_lines import Logs
from harness.record.observations import Message, Receipt
from nemesis.plan import MILLISECOND, SECOND

INSTANCES = 4
END_NS = 10 * SECOND
STEP_NS = 3000
TYPE_NUMBERS = {"prepare": 1, "promise": 2, "accept": 3, "vote": 4, "refusal": 5}


@dataclass(eq=False)
class Packet:
    kind: str
    sender: int
    receiver: int
    ballot: int
    entries: list = field(default_factory=list)
    """Pairs of an instance and a value. A promise has triples, with the ballot of each vote."""
    call: int = 0
    """The number of the request, which its response repeats."""
    send: int = 0
    """The number of the observation."""

    @property
    def is_request(self) -> bool:
        return self.kind in ("prepare", "accept")


def named(packet: Packet) -> dict:
    fields = {"type": packet.kind, "from": packet.sender, "ballot": packet.ballot}
    if packet.kind == "accept":
        return fields | dict(zip(("slot", "value"), packet.entries[0], strict=True))
    if packet.kind == "vote":
        return fields | {"slot": packet.entries[0][0]}
    return fields | {"votes": packet.entries} if packet.kind == "promise" else fields


def json_line(packet: Packet) -> bytes:
    return json.dumps(named(packet)).encode() + b"\n"


def text_line(packet: Packet) -> bytes:
    words = [word for entry in packet.entries for word in entry[: 1 if packet.kind == "vote" else None]]
    return " ".join(map(str, [packet.kind.upper(), packet.sender, packet.ballot, *words])).encode() + b"\n"


def framed_pickle(packet: Packet) -> bytes:
    data = pickle.dumps(tuple(named(packet).values()))
    return len(data).to_bytes(4, "big") + data


def one_struct(packet: Packet) -> bytes:
    """All messages have the same fields, and a number for their type."""
    fields = {"type": 0, "from": 0, "ballot": 0, "slot": 0, "value": "", "votes": []} | named(packet)
    return msgpack.packb(fields | {"type": TYPE_NUMBERS[packet.kind]})


def listed_batch(packet: Packet) -> bytes:
    fields = {"type": packet.kind, "from": packet.sender, "ballot": packet.ballot}
    if packet.kind == "vote":
        return json.dumps(fields | {"slots": [slot for slot, _ in packet.entries]}).encode()
    return json.dumps(fields | {"entries": packet.entries}).encode()


def ranged_batch(packet: Packet) -> bytes:
    """An Accept names only its first instance."""
    if packet.kind != "accept":
        return listed_batch(packet)
    values = [value for _, value in packet.entries]
    return json.dumps(
        {"type": "accept", "ballot": packet.ballot, "first": packet.entries[0][0], "values": values}
    ).encode()


def _parameters(packet: Packet) -> list:
    return [packet.ballot, *(packet.entries[0] if packet.entries else ())]


def _result(packet: Packet) -> list:
    """A response names neither its ballot nor its instance."""
    return [packet.kind != "refusal", packet.entries if packet.kind == "promise" else []]


def json_rpc(packet: Packet) -> bytes:
    body = {"method": packet.kind, "params": _parameters(packet)} if packet.is_request else {"result": _result(packet)}
    return json.dumps({"jsonrpc": "2.0", "id": packet.call, **body}).encode()


def xml_rpc(packet: Packet) -> bytes:
    if packet.is_request:
        start, body = "POST /RPC2 HTTP/1.1\r\nHost: peer", xmlrpc.client.dumps(tuple(_parameters(packet)), packet.kind)
    else:
        start, body = "HTTP/1.0 200 OK", xmlrpc.client.dumps((_result(packet),), methodresponse=True)
    return f"{start}\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()


def scrambled(packet: Packet) -> bytes:
    return bytes(byte ^ 0xAA for byte in json_line(packet))


@dataclass(frozen=True)
class Style:
    encode: Callable[[Packet], bytes]
    batch: int = 1
    """The instances in one Accept."""
    joins_sends: bool = False
    """Whether the messages for one receiver go out in one send."""
    shuffles: bool = False
    """Whether the messages of one read are handled in any order, as by a pool of threads."""
    connects_per_call: bool = False


STYLES = {
    "json lines": Style(json_line, joins_sends=True),
    "text": Style(text_line, joins_sends=True),
    "pickles": Style(framed_pickle, shuffles=True),
    "one struct": Style(one_struct, joins_sends=True),
    "listed batches": Style(listed_batch, batch=3),
    "ranged batches": Style(ranged_batch, batch=2),
    "json-rpc": Style(json_rpc, joins_sends=True, shuffles=True),
    "xml-rpc": Style(xml_rpc, connects_per_call=True),
}


@dataclass
class Truth:
    request: Packet | None
    """None for a leader's own step."""
    replies: list[Packet] = field(default_factory=list)


class Trace:
    """Three nodes take turns to lead. A leader ignores the votes in its promises, and its values may be NOOP."""

    def __init__(self, style: Style, seed: int) -> None:
        self.style = style
        self.truths: dict[tuple[str, str], Truth] = {}
        """By the node and the printed line."""
        self.promises_at_proposal: dict[str, list[Packet]] = {}
        """By the ballot."""
        self.packets_in: dict[int, list[Packet]] = {}
        """By the number of the send."""
        self._random = random.Random(seed)
        self._observations: list = []
        self._lines: defaultdict[int, list[str]] = defaultdict(list)
        self._numbers = count(1)
        self._calls = count(1)
        self._now_ns = 0
        self._agenda: list = []
        self._inboxes: defaultdict[int, list[int]] = defaultdict(list)
        self._outbox: list[Packet] = []
        self._promised: defaultdict[int, int] = defaultdict(int)
        self._votes: defaultdict[int, dict] = defaultdict(dict)
        self._campaigns: dict[int, tuple[int, list[Packet]]] = {}
        for ballot in range(1, 6):
            self._later(ballot * 60 * MILLISECOND, self._campaign, self._random.randint(1, 3), ballot)
        while self._agenda:
            time_ns, _, action, arguments = heapq.heappop(self._agenda)
            self._now_ns = max(self._now_ns, time_ns)
            action(*arguments)
            self._flush()

    def evidence(self) -> Evidence:
        return Evidence(self._observations, until_ns=END_NS)

    def record(self, directory: Path) -> ConsensusRecord:
        (directory / "logs").mkdir(parents=True)
        for node, lines in self._lines.items():
            (directory / "logs" / f"n{node}.1.log").write_text("".join(lines))
        declared = Declaration(
            dict.fromkeys(("n1", "n2", "n3"), ""),
            learned=r"learned (?P<instance>\d+) (?P<value>.*)",
            promised=r"promised (?P<ballot>\d+)",
            accepted=r"accepted (?P<instance>\d+) (?P<ballot>\d+) (?P<value>.*)",
            no_op="NOOP",
        )
        return ConsensusRecord(declared, Logs(directory), directory, 0)

    def _later(self, delay_ns: int, action: Callable, *arguments) -> None:
        heapq.heappush(self._agenda, (self._now_ns + delay_ns, next(self._numbers), action, arguments))

    def _tick(self) -> int:
        self._now_ns += STEP_NS
        return self._now_ns

    def _print(self, node: int, line: str, request: Packet | None) -> Truth:
        self._lines[node].append(f"{self._tick() / 1e9:.6f} {line}\n")
        self.truths[f"n{node}", line] = Truth(request)
        return self.truths[f"n{node}", line]

    # -- the network

    def _flush(self) -> None:
        sends: defaultdict[object, list[Packet]] = defaultdict(list)
        for packet in self._outbox:
            sends[(packet.receiver, packet.is_request) if self.style.joins_sends else packet].append(packet)
        self._outbox = []
        for packets in sends.values():
            self._send(packets)

    def _send(self, packets: list[Packet]) -> None:
        first = packets[0]
        caller, callee = (first.sender, first.receiver) if first.is_request else (first.receiver, first.sender)
        connection = first.call if self.style.connects_per_call else 10 * caller + callee
        data = b"".join(map(self.style.encode, packets))
        header, separator, body = data.partition(b"\r\n\r\n")
        for part in filter(None, (header + separator, body)):
            number = next(self._numbers)
            message = Message(f"n{first.receiver}", connection, len(part), part[:256], content=part, number=number)
            message.node, message.time_ns = f"n{first.sender}", self._tick()
            self._observations.append(message)
        self.packets_in[number] = packets
        for packet in packets:
            packet.send = number
        self._later(self._random.choice((1, 1, 5, 80)) * MILLISECOND, self._arrive, first.receiver, number)

    def _arrive(self, node: int, number: int) -> None:
        self._inboxes[node].append(number)
        self._later(self._random.choice((0, 8)) * MILLISECOND, self._read, node)

    def _read(self, node: int) -> None:
        numbers = self._inboxes.pop(node, [])
        time_ns = self._tick()
        self._observations += [Receipt(number, 0, node=f"n{node}", time_ns=time_ns) for number in numbers]
        packets = [packet for number in numbers for packet in self.packets_in[number]]
        if self.style.shuffles:
            self._random.shuffle(packets)
        for packet in packets:
            getattr(self, f"_on_{packet.kind}", lambda *_: None)(node, packet)

    # -- the protocol

    def _ask_others(self, node: int, kind: str, ballot: int, entries: list) -> None:
        self._outbox += [Packet(kind, node, other, ballot, entries, next(self._calls)) for other in {1, 2, 3} - {node}]

    def _answer(self, request: Packet, kind: str, ballot: int, entries: list) -> Packet:
        self._outbox.append(Packet(kind, request.receiver, request.sender, ballot, entries, request.call))
        return self._outbox[-1]

    def _campaign(self, node: int, ballot: int) -> None:
        self._promised[node] = ballot
        self._campaigns[node] = ballot, []
        self._print(node, f"promised {ballot}", None)
        self._ask_others(node, "prepare", ballot, [])

    def _on_prepare(self, node: int, request: Packet) -> None:
        if request.ballot <= self._promised[node]:
            self._answer(request, "refusal", self._promised[node], [])
            return
        self._promised[node] = request.ballot
        truth = self._print(node, f"promised {request.ballot}", request)
        votes = [[instance, *vote] for instance, vote in self._votes[node].items()]
        truth.replies.append(self._answer(request, "promise", request.ballot, votes))

    def _on_promise(self, node: int, promise: Packet) -> None:
        ballot, promises = self._campaigns[node]
        promises.append(promise)
        if promise.ballot != ballot or str(ballot) in self.promises_at_proposal or self._promised[node] != ballot:
            return
        self.promises_at_proposal[str(ballot)] = promises[:]
        entries = [[slot, self._random.choice(("NOOP", f"v{ballot}x{slot}"))] for slot in range(INSTANCES)]
        for start in range(0, INSTANCES, self.style.batch):
            self._ask_others(node, "accept", ballot, entries[start : start + self.style.batch])
        self._vote(node, ballot, entries, None)

    def _on_accept(self, node: int, request: Packet) -> None:
        if request.ballot < self._promised[node]:
            self._answer(request, "refusal", self._promised[node], [])
            return
        truths = self._vote(node, request.ballot, request.entries, request)
        reply = self._answer(request, "vote", request.ballot, request.entries)
        for truth in truths:
            truth.replies.append(reply)

    def _vote(self, node: int, ballot: int, entries: list, request: Packet | None) -> list[Truth]:
        self._votes[node] |= {instance: (ballot, value) for instance, value in entries}
        return [self._print(node, f"accepted {instance} {ballot} {value}", request) for instance, value in entries]
