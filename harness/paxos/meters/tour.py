"""A *tour* takes a user's class through the library's calls and an operator's tasks, in a random order.

Each result must equal that of a plain instance of the class. After each step, so must the whole state, and the cluster
must be healthy. Each step starts from what the earlier ones have left, so different seeds combine different features.
"""

import asyncio
import tempfile
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from itertools import count
from pathlib import Path
from random import Random
from typing import Any

import paxos_impl
from harness.paxos.meters import requests
from harness.paxos.meters.deployments import TIMEOUT_S, Local, OnTcp, WrongResult, expect
from harness.paxos.meters.requests import Checked, CheckTour
from harness.paxos.meters.warehouse import Item, NoSuchItem, Warehouse, item_for

LARGE_LABELS = 1100
LARGE_LABEL_LENGTH = 2000
"""Together 2.2 MB, which is more than any page, frame or piece of the library."""
LARGE_PICTURE_BYTES = 100_000
MANY_CALLS = 140
"""More than a batch holds, or a client sends at once."""
THREADS = 20
"""More than a client has channels."""
PAUSE_S = 0.05

Put = tuple[int, Item]


def check(request: CheckTour) -> Checked:
    tour = _Tour(request)
    try:
        tour.run()
    except (paxos_impl.NodeFailed, paxos_impl.SetupError) as error:
        rule, sentence = "crash/library", str(error)
    except (WrongResult, paxos_impl.CommandFailed) as error:
        rule, sentence = "library/wrong-result", str(error)
    except (TimeoutError, paxos_impl.CallError) as error:
        rule, sentence = "liveness/library", str(error)
    else:
        return Checked()
    *earlier, last = tour.steps
    return Checked(rule, f"in the step {last!r}, {sentence}. Earlier steps: {'; '.join(earlier) or 'none'}")


class _Tour:
    def __init__(self, request: CheckTour) -> None:
        self._request = request
        self._dice = Random(request.seed)
        self._numbers = count(1)
        self._machine: Any = Warehouse
        self._model = Warehouse()
        self._client: Any = None
        self._deployment = _deployment_for(request)
        self.steps = ["start"]

    def run(self) -> None:
        with closing(self._deployment):
            self._deployment.create(self._machine)
            self._connect()
            if self._request.is_large:
                self._call(Warehouse.fill, LARGE_LABELS, length=LARGE_LABEL_LENGTH)
            for step in self._order():
                self.steps.append(step.__name__.replace("_", " "))
                self._put_in_turn(2)
                step()
                self._call(Warehouse.summary)
                self._call(Warehouse.audit)
                self._wait_until_healthy()
                if step in (self.upgrade, self.replace_a_disk, self.replace_a_member):
                    self._try_a_backup()
            self._client.close()

    def _order(self) -> list[Callable[[], None]]:
        steps = [self.call_in_turn, self.call_many, self.call_from_threads, self.call_from_asyncio]
        steps += [self.kill_the_leader, self.leave_a_node_behind, self.restart_all, self.kill_all]
        if self._request.deployment == requests.SEPARATE_ROLES:
            return self._dice.sample(steps, len(steps))
        steps += [self.upgrade, self.replace_a_disk, self.restore_a_live_backup, self.restore_from_directories]
        if self._request.deployment == requests.TCP:
            steps += [self.replace_a_member, self.compare_digests]
        return self._dice.sample(steps, len(steps))

    # -- a user's steps

    def call_in_turn(self) -> None:
        numbers = self._put_in_turn(4, self._picture_bytes)
        self._call(Warehouse.take, number=numbers[0])
        self._call(Warehouse.find, numbers)
        self._call(Warehouse.write, "door", label="\0é🙂")
        expect("the result of a call by name", self._client.call("read", "door"), self._model.read("door"))
        self._must_raise(NoSuchItem, Warehouse.take, numbers[0])
        self._model.changes += 1
        self._must_raise(paxos_impl.CallError, "no_such_command")
        self._must_raise(paxos_impl.CallError, Warehouse.take, "not a number")
        self._must_raise(paxos_impl.NotExecuted, Warehouse.write, "door", "too long" * 1_000_000)

    def call_many(self, midway: Callable[[], None] = lambda: None) -> None:
        puts = self._new_puts(MANY_CALLS) + self._new_puts(4, self._picture_bytes)
        self._dice.shuffle(puts)
        positions = {}
        commands = [(Warehouse.put, *put) for put in puts]
        for index, result in self._client.call_many(commands, at_once=self._dice.choice((7, 100))):
            if isinstance(result, Exception):
                raise result
            positions[index] = result
            if len(positions) == 1:
                midway()
        expect("the list of answered commands", sorted(positions), list(range(len(puts))))
        self._apply_in_order(puts, (positions[index] for index in range(len(puts))))

    def call_from_threads(self) -> None:
        def put_and_find(put: Put) -> int:
            number, item = put
            position: int = self._client.call(Warehouse.put, number, item)
            expect("a read after a write", self._client.call(Warehouse.find, [number]), [item])
            return position

        puts = self._new_puts(THREADS)
        with ThreadPoolExecutor(THREADS) as threads:
            self._apply_in_order(puts, threads.map(put_and_find, puts))

    def call_from_asyncio(self) -> None:
        async def put_all() -> Any:
            async with self._deployment.cluster.async_client(TIMEOUT_S) as client:
                return await asyncio.gather(*(client.call(Warehouse.put, *put) for put in puts))

        puts = self._new_puts(MANY_CALLS)
        self._apply_in_order(puts, asyncio.run(put_all()))

    # -- an operator's steps

    def kill_the_leader(self) -> None:
        leader = self._wait_until_healthy()["leader"]
        self.call_many(midway=lambda: self._deployment.cluster.kill(leader))
        self._deployment.cluster.restart(leader)

    def leave_a_node_behind(self) -> None:
        node = self._any_node()
        self._deployment.cluster.kill(node)
        self._put_in_turn(4, self._picture_bytes)
        for number in range(MANY_CALLS):
            self._call(Warehouse.write, "window", str(number))
        roles = {one["name"]: one["role"] for one in self._deployment.status()["nodes"]}
        expect("the role of a killed node", roles.get(node), "unreachable")
        self._deployment.cluster.restart(node)

    def restart_all(self) -> None:
        self._deployment.restart_all(self._machine)
        if isinstance(self._deployment, Local):  # a client of TCP servers outlives them
            self._connect()

    def kill_all(self) -> None:
        self._kill_nodes()
        self.restart_all()

    def upgrade(self) -> None:
        version = self._machine.code_version + 1
        self._machine = type("Warehouse", (Warehouse,), {"__module__": Warehouse.__module__, "code_version": version})
        self.restart_all()
        _wait_for("the new code_version", lambda: self._client.call(Warehouse.version) == version)
        self._model.cluster_version = version

    def replace_a_disk(self) -> None:
        self._wait_until_healthy()
        self._deployment.replace_disk(self._any_node())

    def replace_a_member(self) -> None:
        assert isinstance(self._deployment, OnTcp)
        self._deployment.replace_member(self._any_node())

    def compare_digests(self) -> None:
        assert isinstance(self._deployment, OnTcp)
        _wait_for("equal digests", self._deployment.has_equal_digests)

    def restore_a_live_backup(self) -> None:
        self._move_to_backup(self._deployment.back_up_running)

    def restore_from_directories(self) -> None:
        self._client.close()
        self._kill_nodes()
        self._deployment.close()
        self._move_to_backup(self._deployment.back_up_stopped)

    def _move_to_backup(self, back_up: Callable[[Path], None]) -> None:
        file = Path(tempfile.mkdtemp(dir=self._request.store), "backup")
        back_up(file)
        self._client.close()
        self._deployment.close()
        self._deployment.create(self._machine, file)
        self._connect()
        self._call(Warehouse.version)

    def _try_a_backup(self) -> None:
        """The decrees and no-ops of the last step are in the log only until the next snapshot."""
        self.steps.append("try a backup")
        self._put_in_turn(1)
        folder = Path(tempfile.mkdtemp(dir=self._request.store))
        self._deployment.back_up_running(folder / "backup")
        paxos_impl.restore(folder / "backup", folder / "copy", nodes=1)
        with paxos_impl.Cluster(self._machine, 1, folder / "copy") as copy, copy.client(TIMEOUT_S) as client:
            expect("the summary of the restored state", client.call(Warehouse.audit), self._model.audit())

    def _kill_nodes(self) -> None:
        for node in self._deployment.cluster.processes:
            self._deployment.cluster.kill(node)

    def _any_node(self) -> str:
        return self._dice.choice(sorted(self._deployment.cluster.processes))

    # -- calls and their checks

    @property
    def _picture_bytes(self) -> int:
        return LARGE_PICTURE_BYTES if self._request.is_large else 10

    def _connect(self) -> None:
        if self._client is not None:
            self._client.close()
        self._client = self._deployment.cluster.client(TIMEOUT_S)

    def _call(self, method: Callable[..., Any], *arguments: Any, **keywords: Any) -> None:
        result = self._client.call(method, *arguments, **keywords)
        expect(f"the result of {method.__name__}", result, method(self._model, *arguments, **keywords))

    def _must_raise(self, kind: type[Exception], *command: Any) -> None:
        try:
            result = self._client.call(*command)
        except kind:
            return
        raise WrongResult(f"a call that must raise {kind.__name__} returned {result!r:.200}")

    def _new_puts(self, puts: int, picture_bytes: int = 0) -> list[Put]:
        """Each thread gets an item of its own, and there are no others, because they make snapshots slow."""
        numbers = [next(self._numbers) for _ in range(puts)]
        return [(number % THREADS, item_for(number, picture_bytes)) for number in numbers]

    def _put_in_turn(self, calls: int, picture_bytes: int = 0) -> list[int]:
        puts = self._new_puts(calls, picture_bytes)
        for put in puts:
            self._call(Warehouse.put, *put)
        return [number for number, _ in puts]

    def _apply_in_order(self, puts: list[Put], positions: Iterable[int]) -> None:
        """The results of concurrent commands say in which order they were executed."""
        for position, put in sorted(zip(positions, puts, strict=True), key=lambda pair: pair[0]):
            expect("the position of a concurrent command", position, self._model.put(*put))

    def _wait_until_healthy(self) -> Any:
        """Returns the status."""
        members = set(self._deployment.cluster.processes)
        status: dict[str, Any] = {}

        def is_healthy() -> bool:
            status.update(self._deployment.status())
            is_lagging = any(node["lag"] for node in status["nodes"])
            return status["health"] == "healthy" and set(status["members"]) == members and not is_lagging

        try:
            _wait_for("a healthy cluster", is_healthy)
        except TimeoutError as error:
            nodes = [
                f"{one['name']} has the lag {one['lag']} and the problems {one['problems']}" for one in status["nodes"]
            ]
            raise TimeoutError(f"{error}: {', '.join(nodes)}") from error
        return status


def _deployment_for(request: CheckTour) -> Local | OnTcp:
    settings = paxos_impl.Settings(election_timeout_s=0.2, heartbeat_s=0.04, snapshot_every=request.snapshot_every)
    if request.deployment == requests.TCP:
        return OnTcp(request.store, settings)
    return Local(request.store, settings, separate_roles=request.deployment == requests.SEPARATE_ROLES)


def _wait_for(what: str, has_happened: Callable[[], bool]) -> None:
    until_s = time.monotonic() + TIMEOUT_S
    while not has_happened():
        if time.monotonic() > until_s:
            raise TimeoutError(f"{TIMEOUT_S:.0f} s passed without {what}")
        time.sleep(PAUSE_S)
