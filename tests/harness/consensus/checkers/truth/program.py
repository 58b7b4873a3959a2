"""A small Paxos in many styles, with at most one mistake, that also reports its true steps.

Each thread is a generator of calls such as ``("send", peer, message)``. ``modelled_kernel.py`` simulates these calls,
and ``real_kernel.py`` makes them.
"""

import json
import random
from dataclasses import dataclass

PRINTERS = (
    *("direct", "threads", "threads, unlocked", "after the reply"),
    *("relay thread", "relay process", "main process", "polling relay", "buffer", "timed buffer"),
)
MISTAKES = (
    *("always votes", "forgets promises", "never syncs", "ignores votes"),
    *("small quorum", "shares ballots", "learns early", "guesses a value"),
)
ACCEPTORS = ("a1", "a2", "a3")
PROPOSERS = ("p1", "p2")
QUORUM = 2
INSTANCES = 4
TRIES = 4
PATTERNS = {
    "learned": r"^(?P<agent>\w+) learned (?P<instance>\d+) (?P<value>\w+)",
    "promised": r"^(?P<agent>\w+) promised (?P<instance>\d+) (?P<ballot>\d+)",
    "accepted": r"^(?P<agent>\w+) accepted (?P<instance>\d+) (?P<ballot>\d+) (?P<value>\w+)",
    "submitted": r"^\w+ submitted (?P<value>\w+)",
}


@dataclass(frozen=True)
class Style:
    seed: int
    mistake: str
    printer: str
    unit_s: float
    """About the time of one message. All other times are multiples of it."""
    prints_first: bool
    """Whether a step is printed before it is stored."""
    dawdles: bool
    """Whether it sleeps between the two."""
    has_heartbeats: bool
    has_sender_thread: bool
    prints_repeats: bool
    prints_recovered_state: bool

    @classmethod
    def generate(cls, seed):
        rng = random.Random(f"style {seed}")
        mistake = rng.choice(MISTAKES) if rng.random() < 0.5 else ""
        unit_s = rng.choice((0.0003, 0.003, 0.03, 0.2))
        switches = [rng.random() < share for share in (0.5, 0.3, 0.3, 0.2, 0.5, 0.2)]
        return cls(seed, mistake, PRINTERS[seed % len(PRINTERS)], unit_s, *switches)

    @property
    def nodes(self):
        return ("a", *PROPOSERS) if self.printer == "main process" else (*ACCEPTORS, *PROPOSERS)

    @property
    def duration_s(self):
        """By then, the proposers have finished."""
        return self.unit_s * 30 * INSTANCES * TRIES


def main_of(node, style):
    """The first thread of a node."""
    if node == "a":
        for name in ACCEPTORS:
            yield "fork", Acceptor(name, style).run()
        yield from _relay("pipe")
    if style.printer == "relay process":
        yield "fork", _relay("pipe")
    yield from (Acceptor if node in ACCEPTORS else Proposer)(node, style).run()


def _relay(channel):
    while True:
        line = yield "get", channel
        yield "print", line


class Agent:
    def __init__(self, name, style):
        self.name = name
        self.style = style
        self.buffer = []

    def start(self):
        yield "listen", self.name
        if self.style.printer == "relay thread":
            yield "spawn", _relay("lines")
        elif self.style.printer in ("polling relay", "timed buffer"):
            yield "spawn", self.flush_regularly()

    def say(self, *words):
        line = " ".join(map(str, (self.name, *words))) + "\n"
        printer = self.style.printer
        if printer in ("relay process", "main process"):
            yield "put", "pipe", line
        elif printer == "relay thread":
            yield "put", "lines", line
        elif printer in ("polling relay", "buffer", "timed buffer"):
            self.buffer.append(line)
            if printer == "buffer" and len(self.buffer) >= 3:
                yield from self.flush()
        else:
            yield "print", line

    def flush(self):
        lines, self.buffer = self.buffer, []
        if self.style.printer == "polling relay":
            for line in lines:
                yield "print", line
        elif lines:
            yield "print", "".join(lines)

    def flush_regularly(self):
        while True:
            yield "sleep", 20 * self.style.unit_s
            yield from self.flush()

    def truth(self, event, **fields):
        yield "truth", {"event": event, "agent": self.name, **fields}


class Acceptor(Agent):
    def run(self):
        self.promised = {}
        self.voted = {}
        yield from self.start()
        for record in (yield "load", self.name):
            self.apply(*json.loads(record))
        if self.style.prints_recovered_state:
            for instance, ballot in self.promised.items():
                yield from self.say("promised", instance, ballot)
            for instance, vote in self.voted.items():
                yield from self.say("accepted", instance, *vote)
        if self.style.has_heartbeats:
            yield "spawn", self.beat()
        if self.style.has_sender_thread:
            yield "spawn", self.forward()
        while True:
            request = yield "receive", None
            if self.style.printer.startswith("threads"):
                yield "spawn", self.handle(*request)
            else:
                yield from self.handle(*request)

    def beat(self):
        while True:
            yield "sleep", 7 * self.style.unit_s
            yield "send", "nobody", ["heartbeat"]

    def forward(self):
        while True:
            peer, message = yield "get", "replies"
            yield "send", peer, message

    def apply(self, kind, instance, ballot, value):
        if kind == "promised":
            self.promised[instance] = max(ballot, self.promised.get(instance, 0))
        else:
            self.voted[instance] = max([ballot, value], self.voted.get(instance, [0, ""]))

    def handle(self, sender, kind, instance, ballot, value):
        style = self.style
        step = {"kind": kind, "instance": instance, "ballot": ballot, "value": value}
        yield from self.truth("received", **step)
        yield ("lock",)
        highest = max(self.promised.get(instance, 0), self.voted.get(instance, [0])[0])
        if ballot < highest and (kind, style.mistake) != ("accepted", "always votes"):
            yield ("unlock",)
            yield from self.truth("done", **step)
            return
        is_repeat = self.promised.get(instance) == ballot
        if kind == "accepted":
            is_repeat = self.voted.get(instance) == [ballot, value]
        line = self.say(kind, instance, ballot, value) if style.prints_repeats or not is_repeat else ()
        yield from self.truth("taken", **step)
        self.apply(kind, instance, ballot, value)
        prints_late = style.printer in ("threads, unlocked", "after the reply")
        if style.prints_first and not prints_late:
            yield from line
            yield from self.dawdle()
        if not is_repeat:
            yield from self.store(kind, instance, ballot, value)
        yield from self.truth("made", **step)
        if not style.prints_first:
            yield from self.dawdle()
        if not prints_late:
            yield from line
        reply = [self.name, kind, instance, ballot, value, self.voted.get(instance)]
        yield ("unlock",)
        if style.printer != "after the reply":
            yield from line
        yield ("put", "replies", (sender, reply)) if style.has_sender_thread else ("send", sender, reply)
        yield from line
        yield from self.truth("done", **step)

    def dawdle(self):
        if self.style.dawdles:
            yield "sleep", self.style.unit_s

    def store(self, kind, *fields):
        if (kind, self.style.mistake) != ("promised", "forgets promises"):
            yield "store", self.name, json.dumps([kind, *fields])
            if self.style.mistake != "never syncs":
                yield "sync", self.name


class Proposer(Agent):
    def run(self):
        style = self.style
        self.rng = random.Random(f"{self.name} {style.seed}")
        yield from self.start()
        for instance in range(INSTANCES):
            value = f"{self.name}v{instance}"
            yield from self.say("submitted", value)
            yield from self.truth("submitted", value=value)
            if style.mistake == "guesses a value" and instance == 0:
                value = f"{self.rng.choice(PROPOSERS)}v{INSTANCES - 1}"
            for attempt in range(1, TRIES + 1):
                number = 0 if style.mistake == "shares ballots" else PROPOSERS.index(self.name)
                if (yield from self.propose(instance, 10 * attempt + number, value)):
                    break
        while True:
            yield "receive", None

    def propose(self, instance, ballot, value):
        mistake = self.style.mistake
        votes = yield from self.ask("promised", instance, ballot, "", 1 if mistake == "small quorum" else QUORUM)
        if votes is None:
            return False
        if any(votes) and mistake != "ignores votes":
            _, value = max(filter(None, votes))
        yield "sleep", self.style.unit_s * self.rng.choice((0.01, 0.01, 6))
        if (
            yield from self.ask("accepted", instance, ballot, value, 1 if mistake == "learns early" else QUORUM)
        ) is None:
            return False
        yield from self.truth("learned", instance=instance, value=value)
        yield from self.say("learned", instance, value)
        return True

    def ask(self, kind, instance, ballot, value, needed):
        """Returns the votes that the replies report, or None. It asks twice."""
        replies = {}
        for _ in range(2):
            for acceptor in self.rng.sample(ACCEPTORS, self.rng.choice((2, 3))):
                yield "send", acceptor, [self.name, kind, instance, ballot, value]
            while reply := (yield "receive", 5 * self.style.unit_s):
                acceptor, *step, vote = reply
                fields = dict(zip(("kind", "instance", "ballot", "value"), step, strict=True))
                yield "truth", {"event": "heard", "agent": acceptor, **fields}
                if step == [kind, instance, ballot, value]:
                    replies[acceptor] = vote
                if len(replies) == needed:
                    return list(replies.values())
        return None
