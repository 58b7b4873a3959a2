"""The final reads of a run: the workload's last requests, sent to every node.

A lost write may be visible at only one node, so each node has its own client, which retries until it gets an answer. A
node that declines a request (it is not the leader, or does not own the key) need not answer it if another node does. If
an answer lacks an acknowledged write, the read is repeated, because the node may just be lagging.
"""

import threading
import time
from collections import ChainMap, Counter, deque
from collections.abc import Collection
from contextlib import suppress
from itertools import groupby
from typing import Any, NamedTuple

from msgspec.structs import replace

from harness.checkers.consistency_levels import WEAK, level_of
from harness.programs.clients.black_box import BlackBoxClients
from harness.programs.clients.caller import close
from harness.programs.clients.client import Client
from harness.systems.system import has_cluster_client
from harness.workloads.answers import comparable
from harness.workloads.workload import Request

RETRY_S = 0.1
CATCH_UP_S = 3.0
"""How long to wait for a write that no node returns.

If another node returns it, wait half the system's recovery time.
"""
# How far a node has got with the final reads. These words are recorded. Any other state is the node's last error.
NO_REPLY = "asked"
SOME_ANSWERED = "answers"
ALL_ANSWERED = "answered"
REFUSES = "refuses"

WHOLE_CLUSTER = "the cluster"
"""Used instead of a node name if the system's clients decide for themselves which node to contact."""
MAX_EMPTY_PAGES = 3
"""A paged read ends after this many empty pages in a row. One alone does not prove that the log has ended."""
MAX_DECLINES = 2
"""A node that declines a request this often, and answers others, does not own the key."""


class _Read(NamedTuple):
    request: Request
    repeats: int
    """How often to send the request, unless it returns nothing earlier, as a drained queue does."""


class _Failed(Exception):
    """A request did not succeed."""


def _plan_reads(clients: BlackBoxClients, keys: Collection[Any] | None) -> list[_Read]:
    """The last requests of all clients, or of one if they all have the same."""
    per_client = [clients.workload.last(index) for index in range(clients.plan.workload.clients)]
    if all(own == per_client[0] for own in per_client):
        requests = per_client[0]
    else:
        requests = [request for own in per_client for request in own]
    if keys is not None:
        requests = [request for request in requests if request.key is None or request.key in keys]
    return [_Read(request, repeats=len(list(equal))) for request, equal in groupby(requests)]


class FinalReads:
    def __init__(
        self, clients: BlackBoxClients, keys: Collection[Any] | None = None, scripted: list[Request] | None = None
    ) -> None:
        """Start a thread for each node. If ``keys`` is given, read only those. ``scripted`` replaces the workload's reads."""
        self.clients = clients
        system = clients.system
        workload = clients.workload
        self._reads = _plan_reads(clients, keys) if scripted is None else [_Read(one, repeats=1) for one in scripted]
        names = [WHOLE_CLUSTER] if has_cluster_client(system) else [node.name for node in clients.nodes]
        readers = {
            name: position for position, name in enumerate(names) if clients.numbers[position] not in clients.gone
        }
        self._states = dict.fromkeys(readers, NO_REPLY)
        self._answers: dict[str, dict[int, Any]] = {name: {} for name in readers}
        """Each node's latest answer to each read, by the read's index."""
        self._up_to_date_somewhere: set[int] = set()
        """The reads, by index, to which some node gave an up-to-date answer."""
        self._complete: set[str] = set()
        """The nodes that returned everything that was acknowledged."""
        weak = level_of(workload.model, workload.level, system.consistency) in WEAK
        self._awaits_catch_up = not (system.quiet_s or system.final_reads_once or weak)
        """Whether a lagging node's reads are repeated here. Otherwise the harness repeats all final reads."""
        self._cancelled = False
        self._has_stalled = False
        """Whether a subscription has used up the recovery time. One is proof enough, so the others stop waiting."""
        for name, position in readers.items():
            threading.Thread(target=self._read_all, args=(name, position), daemon=True).start()

    def cancel(self) -> None:
        """Stop retrying, because another round begins."""
        self._cancelled = True

    def states(self) -> dict[str, str]:
        """How far each node has got, such as ``ALL_ANSWERED``, or its last error."""
        return dict(self._states)

    def is_complete(self) -> bool:
        """Whether every node returned every acknowledged value, so that waiting would change nothing."""
        serving = [name for name, state in self._states.items() if state != REFUSES]
        if not self._complete.issuperset(serving):
            return False
        workload = self.clients.workload
        if not (workload.final_reads_agree or workload.reads_may_lag):
            return True
        for index, read in enumerate(self._reads):
            answers = {comparable(self._answers[name][index]) for name in serving if index in self._answers[name]}
            if len(answers) > 1 and read.request.f != "cas":  # only one node's compare-and-set can succeed
                return False
        return True

    def _read_all(self, name: str, position: int) -> None:
        """The thread of one node. ``position`` is its index in ``clients.nodes``."""
        client = self.clients.extra_client(position)
        self._ask_until_answered(name, client, position)
        if not self._cancelled:
            self._states[name] = SOME_ANSWERED
            if self._awaits_catch_up:
                self._await_catch_up(client, self._answers[name])
            if self._has_everything(name):
                self._complete.add(name)
            self._states[name] = ALL_ANSWERED
        close(client.connection)

    def _ask_until_answered(self, name: str, client: Client, position: int) -> None:
        """Retry a read that fails. One that is declined goes to the back, since the node may own other keys."""
        answers = self._answers[name]
        waiting = deque(range(len(self._reads)))
        declines: Counter[int] = Counter()
        while waiting and not self._cancelled:
            index = waiting[0]
            not_its_key = bool(answers) and declines[index] >= MAX_DECLINES
            if not_its_key and self._is_answered_anywhere(index):
                waiting.popleft()
                continue
            try:
                answers[index] = self._perform(client, self._reads[index], name)
                waiting.popleft()
            except _Failed as error:
                if not client.declined:
                    self._states[name] = str(error)
                    time.sleep(RETRY_S)
                    continue
                waiting.rotate(-1)
                if not declines:  # the first sign that the system may be sharded
                    waiting = self._own_keys_first(waiting, position)
                declines[index] += 1
                # A shard moves on to its next key at once. Wait only if it serves nothing, or nobody serves this key.
                if not answers or declines[index] > MAX_DECLINES:
                    self._states[name] = REFUSES
                    time.sleep(RETRY_S)

    def _is_answered_anywhere(self, index: int) -> bool:
        return any(index in answers for answers in self._answers.values())

    def _own_keys_first(self, indexes: Collection[int], position: int) -> deque[int]:
        node = self.clients.numbers[position]
        shards = self.clients.ledger.shards
        return deque(sorted(indexes, key=lambda index: shards.owner(self._reads[index].request.key) != node))

    def _perform(self, client: Client, read: _Read, name: str = "") -> Any:
        """Return the whole answer to a read. With ``name``, note that this node answers. Raises _Failed."""
        answer: Any = None
        for _ in range(read.repeats):
            answer = self._ask(client, read.request)
            if name:
                self._states[name] = SOME_ANSWERED
            if answer is None:
                break
        self._follow(client, read.request, answer)
        return self._with_further_pages(client, read, answer)

    def _with_further_pages(self, client: Client, read: _Read, answer: Any) -> Any:
        """A log is read in pages. Return ``answer``, the first one, joined with the others."""
        empty_pages = 0
        while empty_pages < MAX_EMPTY_PAGES:
            request = self.clients.workload.next_page(read.request, answer)
            if request is None:
                break
            page = self._ask(client, request)
            advanced = bool(page) and page[-1:] != answer[-1:]
            empty_pages = 0 if advanced else empty_pages + 1
            answer = [*answer, *page]
        return answer

    def _follow(self, client: Client, request: Request, answer: Any) -> None:
        """Follow a subscription to its end. Raises _Failed."""
        workload = self.clients.workload
        system = self.clients.system
        progress_s = time.monotonic()
        while not self._cancelled and not self._has_stalled:
            following = workload.resume(request, answer)
            if following is None:
                return
            waited_s = time.monotonic() - progress_s
            if following != request:  # it has advanced
                request = following
                progress_s = time.monotonic()
                answer = self._ask(client, request)
            elif waited_s < system.recovery_s:
                time.sleep(max(RETRY_S, waited_s / 4))
                answer = self._ask(client, request)
            else:  # one last try, under a name that tells the checker that the node has had its time
                answer = self._ask(client, replace(request, recorded=f"final-{request.f}"))
                self._has_stalled |= workload.resume(request, answer) == request

    def _ask(self, client: Client, request: Request) -> Any:
        outcome, error, answer = self.clients.ask(client, request, time.monotonic_ns())
        if outcome != "ok":
            raise _Failed(error)
        return answer

    def _has_everything(self, name: str) -> bool:
        workload = self.clients.workload
        if self._awaits_catch_up and workload.reads_may_lag:
            return True  # the node has had its time, so only disagreement is worth another round
        answers = ChainMap(self._answers[name], *self._answers.values())  # other nodes fill in what it has declined
        with suppress(TypeError, ValueError):  # the checkers report an answer of the wrong shape
            ordered = [answers[index] for index, read in enumerate(self._reads) for _ in range(read.repeats)]
            return bool(ordered) and workload.is_complete(ordered)
        return False

    def _await_catch_up(self, client: Client, answers: dict[int, Any]) -> None:
        """Repeat the reads that lack an acknowledged write, with a backoff, and update ``answers``."""
        behind = [index for index, answer in answers.items() if self._check_if_behind(index, answer)]
        began_s = time.monotonic()
        while behind and not self._cancelled:
            waited_s = time.monotonic() - began_s
            limit_s = self.clients.system.recovery_s / 2
            if not self._up_to_date_somewhere.issuperset(behind):  # the write is probably lost
                limit_s = min(CATCH_UP_S, limit_s)
            if waited_s >= limit_s:
                return
            time.sleep(min(max(2 * RETRY_S, waited_s), limit_s - waited_s))
            with suppress(_Failed):
                for index in list(behind):
                    answers[index] = self._perform(client, self._reads[index])
                    if not self._check_if_behind(index, answers[index]):
                        behind.remove(index)

    def _check_if_behind(self, index: int, answer: Any) -> bool:
        """Whether the answer lacks an acknowledged write. If not, remember that some node is up to date."""
        with suppress(TypeError, ValueError):  # the checkers report an answer of the wrong shape
            if self.clients.workload.is_behind(self._reads[index].request, answer):
                return True
        self._up_to_date_somewhere.add(index)
        return False
