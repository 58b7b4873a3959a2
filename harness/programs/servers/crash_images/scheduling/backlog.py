"""The crash tests that a campaign has yet to do, and their order.

On a single node, each step's first crash comes first (``table/first_pass.py``). Otherwise the next test is the one least
like those already done, for its cost. All costs are in system calls, so that a campaign repeats exactly.
"""

import math
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

import msgspec
from msgspec.structs import replace

from harness.campaigns.memory import CampaignMemory
from harness.programs.servers.crash_images.plans import Variant
from harness.programs.servers.crash_images.scheduling.job import CrashJob, CrashTest, Outcome, Reported
from harness.programs.servers.crash_images.scheduling.shelf import NOTHING, Shelf
from harness.programs.servers.crash_images.scheduling.source import Source
from harness.programs.servers.crash_images.taking import Found
from harness.programs.servers.storm.features import BASIC_FEATURES, avoided_features, kinds_of
from harness.programs.virtual.crash_images import ImageOrder
from nemesis.search_memory.table.cells import State, entries
from nemesis.search_memory.table.counts import MAX_SITUATIONS, Counts, Table, Tested
from nemesis.search_memory.table.first_pass import crashed_steps
from nemesis.search_memory.table.situations import REPLAYED
from nemesis.triggers.single_call import FILE_WAYS, Cell
from nemesis.triggers.sites import operation_of

LOG = "crash-tests.jsonl"
RUN_BYTES = 256 << 20
"""The images of one run, or of one job."""
RETAKES = 16
"""When nothing waits, each run may take new images of this many old situations, which then hold other data."""
CLUSTER_FACTOR = 0.5
SINGLE_NODE_FACTOR = 4
"""The tests' calls for each call of a run. A cluster needs most of the time for its scenarios."""
TESTS_PER_JOB = 8
FIRST_PASS_TESTS = 100
"""The first pass may exceed the tests' share by the cost of so many. A long replay or endless file names must wait."""
OVERHEAD_CALLS = 1000
"""Setting up and checking any run costs about as much."""
BYTES_PER_CALL = 2000
_COUNTS = {
    State.PASSED: Counts(passed=1),
    State.FAILED: Counts(failed=1),
    State.SUSPECT: Counts(suspect=1),
    State.UNCHECKED: Counts(unchecked=1),
    State.UNREACHED: Counts(missed=1),
}


@dataclass
class _Waiting:
    found: Found
    variants: list[Variant]
    """Those that no worker has yet."""
    image: int
    record: int
    """Both are on the shelf."""
    calls: int
    """What it costs to get to the crash."""


class Backlog:
    def __init__(self, memory: CampaignMemory, directory: Path) -> None:
        self._memory = memory
        self._shelf = Shelf(directory)
        self._waiting: dict[str, _Waiting] = {}
        """By the key of the situation, as in ``Table.situations``."""
        self._errors: dict[str, Found] = {}
        """How to fail each step, in case no live run reaches it."""
        self._turns: Counter[object] = Counter()
        """How many tests have had each of the ``_features``."""
        self._has_cluster = False
        self._reported: list[Reported] = []
        self._ways: tuple[str, ...] = ()
        self._test_calls = OVERHEAD_CALLS
        self._credit = 0
        """The calls that the tests may make before the next run."""
        self._overdraft = 0
        """The calls that the first pass may make beyond that."""
        self.spent_calls = 0
        """The system calls of all finished runs and tests."""
        self._started = 0
        self._running: dict[int, CrashTest] = {}
        self._to_confirm: list[CrashTest] = []
        """Their images have failed. They count as running."""
        self.inherited: list[Found] = []
        """What an earlier campaign has left. The first run shows whether the build and the faults are the same."""
        for tested in self._table.situations.values():  # the images of an earlier campaign are gone
            tested.is_held = False

    @property
    def _table(self) -> Table:
        return self._memory.sites.table

    # -- what the runs contribute

    def order(self, run_number: int) -> ImageOrder:
        """A run also reports the situations that have no image yet."""
        done = [key for key, tested in self._table.situations.items() if not tested.waiting]
        known = {*done, *self._errors, *(key for key, one in self._waiting.items() if one.image)}
        if done and run_number and not self._waiting:
            known -= {done[(run_number * RETAKES + offset) % len(done)] for offset in range(RETAKES)}
        return self._order_without(known)

    def _order_without(self, known: set[str]) -> ImageOrder:
        held = Counter(share for one in self._waiting.values() if one.image for share in one.found.situation.shares)
        return ImageOrder(known, held, MAX_SITUATIONS, min(RUN_BYTES, self._shelf.free_bytes // 2))

    def add_run(self, source: Source, *, awaits_first_pass: bool = False) -> None:
        """``awaits_first_pass``: whether the next run waits for that, even if the tests have had their share."""
        self.spent_calls += source.calls
        if not self._waiting:
            self._credit = min(self._credit, 0)
        self._has_cluster |= source.nodes > 1
        factor = CLUSTER_FACTOR if self._has_cluster else SINGLE_NODE_FACTOR
        self._credit += round(factor * (source.calls + OVERHEAD_CALLS))
        self._ways = source.ways
        self._test_calls = OVERHEAD_CALLS + 2 * source.start_calls
        self._overdraft = FIRST_PASS_TESTS * self._test_calls if awaits_first_pass else 0
        self._add(source, may_repeat=not self._waiting)
        self._hold_inherited()
        self._hold_unreached_errors()
        self._tidy()

    def _add(self, source: Source, *, may_repeat: bool = False) -> None:
        record = self._shelf.put(source.record)
        for found in source.found:
            key = found.situation.key
            if found.situation.error:
                if len(self._errors) < MAX_SITUATIONS:
                    self._errors.setdefault(key, found)
            elif self._is_wanted(found, may_repeat=may_repeat):
                self._hold(found, found.situation.context, record)

    def _is_wanted(self, found: Found, *, may_repeat: bool = False) -> bool:
        key = found.situation.key
        tested = self._table.situations.get(key)
        if tested is None:
            return True
        if not tested.waiting:
            return may_repeat
        if not tested.is_held:
            return True
        held = self._waiting.get(key)
        if held is None or held.variants != held.found.variants:  # its tests have begun
            return False
        return _calls_to_crash(found) < held.calls

    def _hold(self, found: Found, context: str, record: int = NOTHING) -> None:
        table = self._table
        situation = found.situation
        earlier = table.situations.get(situation.key)
        if earlier is None and len(table.situations) >= MAX_SITUATIONS:
            table.is_truncated = True
            return
        tested = table.situations.setdefault(situation.key, Tested(context, situation.step))
        for key in situation.keys:  # the tests are listed under the first
            table.situations.setdefault(key, Tested(context, situation.step))
        if tested.waiting:  # an earlier campaign may have done some
            left = [one for one in found.variants if one.way in tested.waiting or one.way not in tested.results]
            found = replace(found, variants=left)
        if earlier is None or earlier.waiting:
            tested.waiting = [variant.way for variant in found.variants]
        tested.is_held = True
        self._waiting.pop(situation.key, None)
        if not found.variants:
            return
        image = self._shelf.put(found.image) if record else NOTHING
        bare = replace(found, image=b"")
        calls = _calls_to_crash(found if image else bare)
        self._waiting[situation.key] = _Waiting(bare, list(found.variants), image, record if image else NOTHING, calls)

    def _hold_inherited(self) -> None:
        for found in self.inherited:
            tested = self._table.situations.get(found.situation.key)
            is_allowed = all(variant.way in self._ways for variant in found.variants)
            if tested and is_allowed and self._is_wanted(found):
                self._hold(found, tested.context)
        self.inherited = []

    def drop_images(self) -> None:
        self._shelf.keep_only(())

    def untested(self) -> list[Found]:
        """Call this when the campaign ends."""
        for test in list(self._running.values()):
            self._put_back(test._replace(failure=None, found=replace(test.found, image=b""), record=b""))
        return [*self.inherited, *(replace(one.found, variants=one.variants) for one in self._waiting.values())]

    def _hold_unreached_errors(self) -> None:
        table = self._table
        if not all(table.surveys.values()):
            return
        live = {entry.cell for entry in entries(table) if entry.state != State.UNREACHED}
        for found in self._errors.values():
            if Cell(found.situation.step, found.situation.error) not in live and self._is_wanted(found):
                self._hold(found, REPLAYED)

    def _tidy(self) -> None:
        self._waiting = {key: one for key, one in self._waiting.items() if one.variants}
        self._shelf.keep_only({number for one in self._waiting.values() for number in (one.image, one.record)})

    # -- tests

    def next_confirmation(self) -> CrashJob | None:
        if not self._to_confirm:
            return None
        return CrashJob([self._to_confirm.pop(0)], ImageOrder(), self._ways, list(self._reported))

    def next_job(self, *, only_first_pass: bool = False) -> CrashJob | None:
        """None if it is a run's turn."""
        if job := self.next_confirmation():
            return job
        tests: list[CrashTest] = []
        while len(tests) < TESTS_PER_JOB and sum(len(test.found.image) for test in tests) <= RUN_BYTES:
            candidates = self._due(only_first_pass=only_first_pass)
            if not candidates:
                break
            tests.append(self._take(*min(candidates, key=lambda candidate: self._rank(*candidate))))
        if not tests:
            return None
        known = {key for key, tested in self._table.situations.items() if tested.is_held or not tested.waiting}
        return CrashJob(tests, self._order_without(known | self._errors.keys()), self._ways, list(self._reported))

    def _due(self, *, only_first_pass: bool) -> list[tuple[_Waiting, Variant]]:
        available = self._credit + self._overdraft
        if available > 0 and not self._has_cluster:  # there it would keep the elections and partitions waiting
            first_pass = self._first_pass(self._candidates())
            if affordable := [test for test in first_pass if self._cost(*test) <= available]:
                return affordable
        return self._candidates() if self._credit > 0 and not only_first_pass else []

    def _first_pass(self, candidates: Sequence[tuple[_Waiting, Variant]]) -> list[tuple[_Waiting, Variant]]:
        """The plainest crashes of the steps that have had none."""
        crashed = crashed_steps(self._table)
        crashed |= {test.found.situation.step for test in self._running.values() if not test.found.situation.error}
        by_step: dict[str, list[tuple[_Waiting, Variant]]] = defaultdict(list)
        for waiting, variant in candidates:
            situation = waiting.found.situation
            if situation.step not in crashed and not situation.error:
                by_step[situation.step].append((waiting, variant))
        plainest = []
        for tests in by_step.values():
            least = min(_rarity(*test) for test in tests)
            plainest += [test for test in tests if _rarity(*test) == least]
        first_crashes = [(waiting, variant) for waiting, variant in plainest if not waiting.found.moment.crashes_before]
        return first_crashes or plainest

    def _candidates(self) -> list[tuple[_Waiting, Variant]]:
        """Faults that the runs avoid come last, because they would mostly repeat a known finding."""
        avoided = self._avoided_kinds()
        tests = [(one, variant) for one in self._waiting.values() for variant in one.variants]
        return [(one, variant) for one, variant in tests if FILE_WAYS[variant.way].kind not in avoided] or tests

    def _avoided_kinds(self) -> set[str]:
        return kinds_of(set(avoided_features(self._memory.sites)) - BASIC_FEATURES.keys())

    def _rank(self, waiting: _Waiting, variant: Variant) -> float:
        turns = (1 + self._turns[feature] for feature in _features(waiting.found, variant))
        return self._cost(waiting, variant) * math.prod(turns)

    def _cost(self, waiting: _Waiting, variant: Variant) -> int:
        return self._test_calls + waiting.calls + (waiting.found.work_calls if variant.repeats_work else 0)

    def _take(self, waiting: _Waiting, variant: Variant) -> CrashTest:
        waiting.variants.remove(variant)
        self._started += 1
        record = self._shelf.get(waiting.record)
        found = replace(waiting.found, image=self._shelf.get(waiting.image) if record else b"")
        if "power" in self._avoided_kinds():  # the image may be older than that finding
            plan = replace(found.moment.plan, final_power_cut=False)
            found = replace(found, moment=replace(found.moment, plan=plan))
        test = CrashTest(self._started, found, variant, record, self._cost(waiting, variant))
        self._credit -= test.estimated_calls
        self._turns.update(_features(found, variant))
        self._running[test.number] = test
        return test

    def finish(self, job: CrashJob, outcomes: Sequence[Outcome]) -> bytes:
        """The tests without an outcome wait again. Returns the lines for ``LOG``."""
        for test in job.tests[len(outcomes) :]:
            self._put_back(test)
        lines = []
        for test, outcome in zip(job.tests, outcomes, strict=False):
            self.spent_calls += outcome.calls
            if outcome.failed_image is None:
                lines.append(self._finish(test, outcome))
            else:
                self._credit -= outcome.calls
                self._to_confirm.append(test._replace(failure=outcome.reported))
        self._hold_unreached_errors()
        self._tidy()
        return msgspec.json.Encoder().encode_lines(lines)

    def _put_back(self, test: CrashTest) -> None:
        if test.failure is not None:
            self._to_confirm.append(test)
            return
        del self._running[test.number]
        self._credit += test.estimated_calls
        self._turns.subtract(_features(test.found, test.variant))
        found = test.found
        if found.situation.key not in self._waiting:
            files = self._shelf.put(found.image), self._shelf.put(test.record)
            self._waiting[found.situation.key] = _Waiting(replace(found, image=b""), [], *files, _calls_to_crash(found))
        self._waiting[found.situation.key].variants.append(test.variant)

    def _finish(self, test: CrashTest, outcome: Outcome) -> dict[str, object]:
        del self._running[test.number]
        situation = test.found.situation
        way = test.variant.way
        seed = test.found.moment.plan.seed
        size_calls = len(test.found.image) // BYTES_PER_CALL
        self._credit -= OVERHEAD_CALLS + size_calls + outcome.calls - test.estimated_calls
        if outcome.state in (State.SUSPECT, State.UNCHECKED):  # similar tests may wait for the same outage
            self._turns[situation.files] += outcome.calls // test.estimated_calls
        if tested := self._table.situations.get(situation.key):
            tested.add(way, _COUNTS[outcome.state])
            if outcome.state == State.FAILED:
                tested.failed_runs.setdefault(way, (seed, test.number))
        if outcome.state == State.FAILED and outcome.reported is not None:
            self._reported.append(outcome.reported)
        if outcome.recovery is not None:
            self._add(outcome.recovery)
        return {
            "number": test.number,
            "seed": seed,
            "situation": situation.key,
            "context": situation.context,
            "trigger": situation.trigger,
            "fault": way,
            "from_image": bool(test.found.image),
            "ran_plan": outcome.ran_plan,
            "result": outcome.state,
            "remark": outcome.remark,
            "calls": outcome.calls,
            "processor_s": outcome.processor_s,
        }


def _calls_to_crash(found: Found) -> int:
    return len(found.image) // BYTES_PER_CALL if found.image else found.replay_calls


def _rarity(waiting: _Waiting, variant: Variant) -> tuple[int, bool, int]:
    """A situation lists its plainest crash first. That is a kill, unless a kill would leave nothing new."""
    found = waiting.found
    return found.moment.crashes_before, found.situation.needs_power_cut, found.variants.index(variant)


def _features(found: Found, variant: Variant) -> Iterator[object]:
    """The respects in which tests are alike. A rare operation, such as a rename, thus comes early."""
    situation = found.situation
    yield operation_of(situation.step)
    yield situation.files
    yield situation.context, situation.step
    yield situation.files, situation.step
    yield situation.files, situation.step, variant.way, variant.repeats_work
