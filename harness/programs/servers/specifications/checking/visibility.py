"""Finds the operations whose changes no final read could show, by trying them on the specification."""

from collections import Counter
from collections.abc import Iterable, Sequence

from harness.programs.servers.specifications.checking.invocations import Invocation
from harness.programs.servers.specifications.checking.runner import Runner
from harness.programs.servers.specifications.execution import plain_result
from harness.workloads.equality.states import fingerprint
from harness.workloads.specified.values import atoms

CALLS_TRIED = 200
CHANGES_TRIED = 30
"""Both for each operation. Not every call changes the state."""
READS_TRIED = 12
"""For each change and query. Those that share most values with the change come first."""


class Visibility:
    def __init__(self, final_from_ns: int, queries: Iterable[str]) -> None:
        self._final_from_ns = final_from_ns
        self._settled = set(queries)
        """The operations that need no further trial."""
        self._calls: Counter[str] = Counter()
        self._unseen: Counter[str] = Counter()
        self._seen: set[str] = set()

    def hidden_operations(self) -> list[str]:
        """The operations that changed the state, but never the result of a final read."""
        return [name for name in self._unseen if name not in self._seen]

    def try_key(self, runner: Runner) -> None:
        answered = sorted((one for one in runner.invocations if not one.is_pending), key=lambda one: one.ret)
        final = [one for one in answered if one.call >= self._final_from_ns]
        reads = list({(one.operation.name, repr(one.arguments)): one for one in final}.values())
        calls = [one for one in answered if one.call < self._final_from_ns]
        names = {one.operation.name for one in calls}
        instance = runner.description.new_instance()
        for call in calls:
            if not reads or names <= self._settled:
                return
            if call.operation.name in self._settled:
                runner.apply(instance, call)
            else:
                self._try_call(runner, instance, call, reads)

    def _try_call(self, runner: Runner, instance: object, call: Invocation, reads: Sequence[Invocation]) -> None:
        name = call.operation.name
        self._calls[name] += 1
        before = runner.save(instance)
        content = fingerprint(instance, skips_defaults=True)
        runner.apply(instance, call)
        if fingerprint(instance, skips_defaults=True) != content:
            after = runner.save(instance)
            if any(_result(runner, before, read) != _result(runner, after, read) for read in _closest(call, reads)):
                self._seen.add(name)
            else:
                self._unseen[name] += 1
        if name in self._seen or self._unseen[name] >= CHANGES_TRIED or self._calls[name] >= CALLS_TRIED:
            self._settled.add(name)


def _closest(change: Invocation, reads: Sequence[Invocation]) -> Iterable[Invocation]:
    values = set(atoms([*change.arguments.values(), change.result]))
    taken: Counter[str] = Counter()
    for read in sorted(reads, key=lambda read: -len(values.intersection(atoms(list(read.arguments.values()))))):
        taken[read.operation.name] += 1
        if taken[read.operation.name] <= READS_TRIED:
            yield read


def _result(runner: Runner, state: bytes, read: Invocation) -> object:
    return plain_result(read.operation, runner.apply(runner.load(state), read, checks=False).expected)
