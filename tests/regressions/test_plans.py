"""Plans that once failed on the correct code: each must pass now."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import msgspec
import pytest

from harness.paxos.backends.simulated.simulation import Simulation, simulate
from harness.paxos.checkers.liveness import SETTLED_TIMEOUTS
from nemesis.faults import Fault
from nemesis.plan import load_plan
from nemesis.strategies import generate
from paxos_impl.messages import Command, Truncated
from paxos_impl.parts import CORRECT
from paxos_impl.proposer import Proposer
from paxos_impl.proposing.election import MAX_BACKOFF, Election
from paxos_impl.proposing.leadership import LEADING
from paxos_impl.proposing.requests import Requests
from tests.regressions.violations import in_both_modes, in_mode, violations_of

WHAT_WENT_WRONG = {
    "empty-replica-without-a-link-to-the-leader": "A replica was expected to rejoin while its link to the leader stayed cut.",
    "counter-reaches-its-damaged-value": "A repaired number later counted to what the damage had been, and was called damaged.",
    "wiped-just-before-it-is-added": (
        "Two operators undid each other's change again and again, and a leader was blamed for a restart that it could not know."
    ),
    "both-learners-go-at-once": (
        "Of two dead learners one counted as gone a moment earlier, and the logs were cut after the other's snapshot alone."
    ),
    "old-leader-tells-an-operator-ok": (
        "A leader that had slept through the addition of a member told an operator that this member was removed."
    ),
    "client-never-asks-the-leader": (
        "A single attempt without an answer made a client ignore every hint, so with one server down for good it "
        "never reached the leader."
    ),
    "clock-jumps-while-a-replica-learns": (
        "The clock of a replica may change in the middle of a step, here while it learns what is chosen."
    ),
    "clocks-set-back-after-the-leader-died": (
        "The time when the dead leader was last heard stayed in the future: it was protected from pre-votes, and no "
        "timer ran until the clocks had caught up."
    ),
    "leader-waits-for-what-is-gone": (
        "A leader waited for ever for values that an acceptor of its quorum had cut, and that was gone for good, "
        "though a majority was alive and had their votes."
    ),
    "leaders-give-up-for-what-learners-know": (
        "With slow acceptors the learners are first to know what is chosen. Each leader gave up when an acceptor had "
        "cut a slot in which it proposed: three slots each, for ever."
    ),
    "backoff-outlasts-the-time-to-settle": (
        "After three lost tries a candidate waited for up to sixteen election timeouts."
    ),
    "late-copies-of-commands-fill-the-queue": (
        "A late copy of an earlier command made retries of the present one look new: the leader's queue filled with "
        "copies, and nobody was served for a second."
    ),
    "a-cut-is-undone-by-a-power-cut": (
        "A checker took slots for cut after a power cut had undone that, and called a promise incomplete."
    ),
    "a-stopped-proposer-comes-back-at-the-end": (
        "A proposer that was stopped counts promises at the very end of the run: a checker called that a cluster "
        "without a settled leader."
    ),
    "candidates-depose-leaders-and-wait-for-their-leases": (
        "A replica promised a ballot and then began a higher one of its own. That deposed the leader, whose lease held "
        "off the new ballot: nobody led for a second."
    ),
    "old-members-lose-their-disks-before-a-change-is-in-force": (
        "A checker looked for a lost majority among the latest members only, and called the standstill a bug."
    ),
    "a-busy-agent-gets-more-work": "The simulator missed the end of its work, and never let it go on.",
    "a-deaf-learner-tells-what-it-has": "Each phase 1 left out slots that only a learner had which nobody could ask.",
    "spares-ask-each-other": "Four replicas that were no members asked one another in turn for what only the leader had.",
    "old-pages-behind-a-gap": "A candidate took over pages of an earlier ballot about which it had not asked the acceptor.",
    "torn-lines-of-a-marker-join": "Three torn lines read as one with a larger number: a sound acceptor took no part any more.",
    "refused-until-a-leader-is-elected": "A checker missed the progress of clients that asked only once, just after the heal.",
    "a-spare-learns-late-that-it-is-a-member": "A checker counted the time in which it could not stand for election as idle.",
    "a-read-comes-again-as-it-is-answered": "A checker forgot that copy, and judged the second answer by a third one.",
    "values-kept-for-a-peer-that-asks-no-more": "They stayed in memory until the next snapshot, however late that was.",
    "no-checksum-in-a-replicas-turn": "The decrees kept missing the slots at which one replica could take a large snapshot.",
    "a-page-full-of-no-ops": "No-ops counted as nothing, so a page could hold any number of them.",
    "copies-of-promises-multiply": "Copies of pages caused questions, and those more copies: the schedule never ended.",
    "long-catch-up-in-small-pages": "A checker did not allow a learner the round trips that small pages take.",
    "pages-of-a-promise-come-twice": (
        "A checker joined the first pages of a repeated promise with the last one of another answer, which divided the "
        "slots otherwise, and missed a vote."
    ),
    "a-fault-begins-during-the-heal": (
        "The heal resumed a node, which fired the corruption of its disk. With the node that stayed down, no majority was left."
    ),
    "learners-keep-asking-the-old-leader": (
        "A late heartbeat reached restarted learners. The new leader had no higher commit index, so they never asked it."
    ),
    "a-read-arrives-with-the-last-promise": "A checker forgot that copy, and judged its answer by the arrival of a retry.",
    "a-node-gives-way-to-one-candidate-after-another": "A checker called that node idle, although elections were going on.",
    "a-voter-learns-before-its-grant-leaves": "A false election/lagging: it compared when the grant was sent.",
    "a-voter-has-not-learned-of-its-return": "A false election/lagging: it knew only of its removal.",
    "a-pause-before-a-sync-lengthens-the-wait": "A false leader/deaf: the check timed the sync without the pause.",
    "a-removed-leader-wins-again-and-again": "It resigned and campaigned at once, and its leases kept all others out.",
    "one-slot-a-page-and-a-slow-disk": "A checker did not allow a learner the syncs between its pages.",
}
SLOW = ("values-kept-for-a-peer-that-asks-no-more", "copies-of-promises-multiply", "no-checksum-in-a-replicas-turn")
MARKS = dict.fromkeys(SLOW, pytest.mark.slow)
PLANS = sorted(Path(__file__).parent.glob("*.json"))


@pytest.mark.sampled
@pytest.mark.parametrize("path", [pytest.param(path, id=path.stem, marks=MARKS.get(path.stem, ())) for path in PLANS])
@in_both_modes
def test_plan_that_once_failed_now_passes(path: Path, adaptive: bool) -> None:
    assert violations_of(in_mode(load_plan(path), adaptive)) == [], WHAT_WENT_WRONG[path.stem]


def test_each_regression_plan_has_a_description_of_its_bug() -> None:
    assert {path.stem for path in PLANS} == set(WHAT_WENT_WRONG)


@pytest.mark.slow
@pytest.mark.parametrize("seed", [179862087110208, 179862088020041])
@pytest.mark.sampled
def test_readers_do_not_starve_in_a_cluster_with_a_tiny_queue_or_batch(seed):
    plan = generate("portfolio", seed)
    assert plan.cluster.reads != "log"
    assert 1 in (plan.limits.queue_commands, plan.limits.batch_bytes)
    assert violations_of(plan) == []


class _GivesUp(Proposer):
    """The original bug. P50 steps down sooner, and for another reason."""

    def on_truncated(self, source: int, message: Truncated) -> None:
        leadership = self.leadership
        if leadership.state == LEADING and message.ballot == leadership.ballot and message.floor > self.slots.commit:
            self.learners.on_floor(source, message.floor)
            self.election.step_down(f"node {source} has cut its log up to slot {message.floor}")

    def leave_to_learners(self, floor: int) -> None:
        pass


def test_stored_plan_still_catches_leaders_that_step_down_over_slots_the_learners_know() -> None:
    plan = load_plan(Path(__file__).parent / "leaders-give-up-for-what-learners-know.json")
    world = Simulation(plan, parts=replace(CORRECT, proposer=_GivesUp))
    assert [violation.rule for violation in world.run().violations] == ["liveness/unsettled"]


class _SleepsLong(Election):
    """The original bug: after three lost elections, a node waits for up to sixteen election timeouts."""

    def backoff_factor(self) -> int:
        return 1 if self.failures == 0 else min(8, 1 + int(self.context.draw() * (1 << min(self.failures, 3))))


def test_stored_plan_still_catches_an_excessive_election_backoff() -> None:
    plan = load_plan(Path(__file__).parent / "backoff-outlasts-the-time-to-settle.json")
    world = Simulation(plan, parts=replace(CORRECT, election=_SleepsLong))
    assert {violation.rule for violation in world.run().violations} == {"election/idle", "liveness/unsettled"}
    assert 2 * MAX_BACKOFF < SETTLED_TIMEOUTS


class _TakesCopies(Requests):
    """The original bug: only the command that came last was known to be in progress."""

    def is_in_progress(self, command: Command) -> bool:
        return self.in_progress.get(command.client) == command.seq


def test_stored_plan_still_catches_duplicate_commands_filling_the_queue() -> None:
    plan = load_plan(Path(__file__).parent / "late-copies-of-commands-fill-the-queue.json")
    world = Simulation(plan, parts=replace(CORRECT, requests=_TakesCopies))
    assert "liveness/no-progress" in [violation.rule for violation in world.run().violations]


def test_leader_does_not_step_down_while_a_slow_snapshot_transfer_makes_progress() -> None:
    """The near miss of ``leader-waits-for-what-is-gone``: the node that has cut its log is slow, page after page, not gone."""
    plan = load_plan(Path(__file__).parent / "leader-waits-for-what-is-gone.json")
    slow = Fault(
        kind="throttle",
        target="agent:r0",
        trigger="agent r1 leader",
        duration_ns=-1,
        params={"per_second": 40, "queue_ns": 2_000_000_000},
    )
    plan = msgspec.structs.replace(
        plan,
        duration_ns=1_500_000_000,
        faults=tuple(slow if fault.kind == "kill" else fault for fault in plan.faults),
        limits=msgspec.structs.replace(plan.limits, page_bytes=16),
    )
    run = simulate(plan, record=True)
    assert run.violations == [] and run.recording is not None
    rows = [row for (name, _), rows in run.recording.events.items() if name == "r1" for row in rows]
    led_ns = next(row.time_ns for row in rows if row.kind == "leader")
    installed_ns = next(row.time_ns for row in rows if row.kind == "installed" and row.time_ns > led_ns)
    assert installed_ns - led_ns > 2 * plan.timing.election_timeout_ns
    assert not [row for row in rows if row.kind == "step_down" and led_ns < row.time_ns < installed_ns]
