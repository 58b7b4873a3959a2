"""A small Paxos in many styles, with at most one mistake, that also reports its true steps.

Each thread is a generator of calls such as ``("send", peer, message)``. ``modelled_kernel.py`` simulates these calls,
and ``real_kernel.py`` makes them.
"""

import heapq
import json
import random
from contextlib import suppress
from dataclasses import dataclass
from itertools import count

PRINTERS = (
    *("direct", "threads", "threads, unlocked", "after the reply"),
    *("relay thread", "relay process", "main process", "polling relay", "buffer", "timed buffer"),
    "flush at decisions",
)
ONE_BY_ONE = "one by one"
HANDLINGS = (ONE_BY_ONE, "coroutines", "batches", "group commit", "group commit of votes", "commit thread")
IDS = {"": (), "hexadecimal": ("10ab", "9f3c"), "numbered": ("n9", "n10"), "names": ("zoe", "abe")}
"""The proposers' ids in a printed ballot, the lower one first."""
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
    "promised": r"^(?P<agent>\w+) promised (?P<instance>\d+) (?P<ballot>\S+)",
    "accepted": r"^(?P<agent>\w+) accepted (?P<instance>\d+) (?P<ballot>\S+) (?P<value>\w+)",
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
    writes_through: bool
    """Whether its file has O_DSYNC, so that it never calls fsync."""
    handling: str
    ids: str

    @classmethod
    def generate(cls, seed):
        rng = random.Random(f"style {seed}")
        mistake = rng.choice(MISTAKES) if rng.random() < 0.5 else ""
        unit_s = rng.choice((0.0003, 0.003, 0.03, 0.2))
        switches = [rng.random() < share for share in (0.5, 0.3, 0.3, 0.2, 0.5, 0.2, 0.25)]
        printer = PRINTERS[seed % len(PRINTERS)]
        handling = ONE_BY_ONE
        if not printer.startswith("threads") and rng.random() < 0.6:
            handling = rng.choice(HANDLINGS[1:])
            printer = rng.choice((printer, "direct"))
        ids = rng.choice(list(IDS)) if rng.random() < 0.4 else ""
        return cls(seed, mistake, printer, unit_s, *switches, handling, ids)

    def __str__(self):
        parts = (self.mistake or "correct", self.printer, self.handling, self.writes_through and "O_DSYNC", self.ids)
        return "; ".join(filter(None, parts))

    def spelled(self, ballot):
        attempt, proposer = divmod(ballot, 10)
        return f"{attempt}:{IDS[self.ids][proposer]}" if self.ids else ballot

    def ballot_of(self, text):
        attempt, _, proposer = text.partition(":")
        return 10 * int(attempt) + IDS[self.ids].index(proposer) if self.ids else int(text)

    @property
    def nodes(self):
        return ("a", *PROPOSERS) if self.printer == "main process" else (*ACCEPTORS, *PROPOSERS)

    @property
    def duration_s(self):
        """By then, the proposers have finished."""
        return self.unit_s * 30 * INSTANCES * TRIES


def main_of(node, style):
    """The first thread of a node."""
    acceptor = ACCEPTOR_CLASSES[style.handling]
    if node == "a":
        for name in ACCEPTORS:
            yield "fork", acceptor(name, style).run()
        yield from _relay("pipe")
    if style.printer == "relay process":
        yield "fork", _relay("pipe")
    yield from (acceptor if node in ACCEPTORS else Proposer)(node, style).run()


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
        elif printer in ("polling relay", "buffer", "timed buffer", "flush at decisions"):
            self.buffer.append(line)
            is_full = printer == "buffer" and len(self.buffer) >= 3
            if is_full or (printer, words[0]) == ("flush at decisions", "learned"):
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
                yield from self.say_step("promised", instance, ballot, "")
            for instance, vote in self.voted.items():
                yield from self.say_step("accepted", instance, *vote)
        if self.style.has_heartbeats:
            yield "spawn", self.beat()
        if self.style.has_sender_thread:
            yield "spawn", self.forward()
        yield from self.serve()

    def say_step(self, kind, instance, ballot, value):
        yield from self.say(kind, instance, self.style.spelled(ballot), value)

    def serve(self):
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
        if kind == "learned":
            yield from self.say(kind, instance, value)
            return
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
        line = self.say_step(kind, instance, ballot, value) if style.prints_repeats or not is_repeat else ()
        yield from self.truth("taken", **step)
        self.apply(kind, instance, ballot, value)
        prints_late = style.printer in ("threads, unlocked", "after the reply")
        if style.prints_first and not prints_late:
            yield from line
            if style.handling == ONE_BY_ONE:  # otherwise a repeat could be answered before the step is stored
                yield from self.dawdle()
        reply = [self.name, kind, instance, ballot, value, self.voted.get(instance)]
        is_stored = not is_repeat and (kind, style.mistake) != ("promised", "forgets promises")
        yield from self.store(kind, json.dumps([kind, instance, ballot, value]) if is_stored else None)
        yield from self.truth("made", **step)
        if not style.prints_first:
            yield from self.dawdle()
        if not prints_late:
            yield from line
        yield ("unlock",)
        if style.printer != "after the reply":
            yield from line
        yield ("put", "replies", (sender, reply)) if style.has_sender_thread else ("send", sender, reply)
        yield from line
        yield from self.truth("done", **step)

    def dawdle(self):
        if self.style.dawdles:
            yield "sleep", self.style.unit_s

    def store(self, _kind, record):
        """``record`` is None if the step has nothing to store."""
        if record:
            yield from self.commit([record])

    def commit(self, records):
        if self.style.mistake == "never syncs":
            yield "store", self.name, records
        elif self.style.writes_through:
            yield "store_durably", self.name, records
        else:
            yield "store", self.name, records
            yield "sync", self.name


class Overlapping(Acceptor):
    """Takes further steps while earlier ones wait for the disk. Its handlers are coroutines, so they need no lock."""

    def __init__(self, name, style):
        super().__init__(name, style)
        self.rng = random.Random(f"{name} {style.seed}")
        self.records = []
        self.waiting = []
        """The handlers that wait for the next commit."""

    def store(self, kind, record):
        """A repeat waits too, because the step that it repeats may not be durable yet."""
        self.records += [record] if record else []
        yield "await", kind

    def advance(self, handler):
        """Runs the handler up to its next wait, and returns that."""
        result = None
        with suppress(StopIteration):
            while (call := handler.send(result))[0] != "await":
                result = None if call[0] in ("lock", "unlock") else (yield call)
            return call[1]

    def take_batch(self):
        records, self.records = self.records, []
        handlers, self.waiting = self.waiting, []
        self.rng.shuffle(handlers)
        return records, handlers

    def accept(self, request):
        handler = self.handle(*request)
        if (yield from self.advance(handler)):
            self.waiting.append(handler)

    def finish_batch(self):
        records, handlers = self.take_batch()
        if records:
            yield from self.commit(records)
        for handler in handlers:
            yield from self.advance(handler)


class Batching(Overlapping):
    """Takes all requests that have arrived, commits once, and answers them in any order."""

    def serve(self):
        while True:
            request = yield "receive", None
            while request:
                yield from self.accept(request)
                request = yield ("poll",)
            yield from self.finish_batch()


class CommitThread(Overlapping):
    """A second thread gathers the steps for a while, commits them, and answers."""

    def serve(self):
        yield "spawn", self.commit_regularly()
        while True:
            yield from self.accept((yield "receive", None))
            yield "put", "commits", True

    def commit_regularly(self):
        while True:
            yield "get", "commits"
            if self.waiting:
                yield "sleep", self.style.unit_s
                yield from self.finish_batch()


class EventLoop(Overlapping):
    """As with asyncio, a pool of threads waits for the disk, and wakes the loop through a pipe."""

    def __init__(self, name, style):
        super().__init__(name, style)
        self.timers = []
        self.serials = count()
        self.jobs = {}

    def serve(self):
        for _ in range(3):
            yield "spawn", self.work()
        while True:
            now_s = yield ("now",)
            if self.timers and self.timers[0][0] <= now_s:
                yield from self.resume(heapq.heappop(self.timers)[2])
            elif message := (yield "receive", self.timers[0][0] - now_s + 1e-6 if self.timers else None):
                yield from self.resume(self.jobs.pop(message[0]) if len(message) == 1 else self.handle(*message))

    def work(self):
        while True:
            serial, calls = yield "get", "jobs"
            yield from calls
            yield "wake", [serial]

    def resume(self, task):
        """A task waits for some seconds, for calls in the pool, or for the next commit."""
        awaited = yield from self.advance(task)
        serial = next(self.serials)
        if isinstance(awaited, float):
            heapq.heappush(self.timers, ((yield ("now",)) + awaited, serial, task))
        elif isinstance(awaited, str):
            self.waiting.append(task)
        elif awaited:
            self.jobs[serial] = task
            yield "put", "jobs", (serial, awaited)

    def dawdle(self):
        if self.style.dawdles:
            yield "await", self.style.unit_s * self.rng.uniform(0.5, 1)

    def store(self, _kind, record):
        """Each handler appends its step, and awaits a sync of its own."""
        if record:
            yield "store", self.name, [record]
        if self.style.mistake != "never syncs":
            yield "await", self.sync()

    def sync(self):
        yield "sync", self.name


class GroupCommit(EventLoop):
    """One task commits all steps that have gathered within some time."""

    is_committing = False

    def store(self, kind, record):
        self.records += [record] if record else []
        if not self.is_committing:
            self.is_committing = True
            due_s = (yield ("now",)) + self.style.unit_s
            heapq.heappush(self.timers, (due_s, next(self.serials), self.commit_all()))
        yield "await", kind

    def commit_all(self):
        while self.waiting:
            records, handlers = self.take_batch()
            if records:
                yield "await", self.commit(records)
            for handler in handlers:
                yield from self.resume(handler)
        self.is_committing = False


class GroupCommitOfVotes(GroupCommit):
    """A promise does not wait for the group, so it overtakes earlier votes."""

    def store(self, kind, record):
        yield from (EventLoop if kind == "promised" else GroupCommit).store(self, kind, record)


ACCEPTOR_CLASSES = dict(
    zip(HANDLINGS, (Acceptor, EventLoop, Batching, GroupCommit, GroupCommitOfVotes, CommitThread), strict=True)
)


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
        for acceptor in ACCEPTORS if self.style.printer == "flush at decisions" else ():
            yield "send", acceptor, [self.name, "learned", instance, ballot, value]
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
