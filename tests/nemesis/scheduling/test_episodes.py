"""The stages of episodes, driven by printed steps on a modelled backend."""

import random
from collections import Counter

import pytest
from msgspec.structs import replace

from nemesis.backend_interface import AgentView
from nemesis.faults import Fault
from nemesis.faults.fault import CLOSING
from nemesis.plan import SECOND, Cluster, Plan, PlanError, SystemUsed, validate
from nemesis.scheduling.chained_scheduler import ChainedScheduler
from nemesis.scheduling.episodes.ballots import Ballots, Declared
from nemesis.tolerance.fault_model import USUAL_KINDS
from nemesis.triggers import printed_steps
from nemesis.triggers.printed_steps import STEP, Party, PrintedStep
from tests.harness.programs.consensus.strategy.test_search import (
    THREE_REPLICAS,
    faults_of,
    generated_model,
    generated_scale,
)

N1, N2, N3 = map(Party, range(3))


class Backend:
    def __init__(self, model):
        self.model = model
        self.down = set()
        self.steps = []
        self.time_ns = 0
        self.orders = []

    def now_ns(self):
        return self.time_ns

    def leader(self):
        return None

    def agents(self):
        nodes = enumerate(self.model.nodes)
        return [
            AgentView(number, name, "replica", number not in self.down, system_role=self.model.role_of(name))
            for number, name in nodes
        ]

    def send_to_clients(self, order):
        self.orders.append(order)

    def take_steps(self):
        taken, self.steps = self.steps, []
        return taken

    def kill(self, agents, *_):
        self.down.update(agents)
        return {}

    def restart(self, agents):
        self.down.difference_update(agents)
        return {}

    def ignore(self, *_):
        return {}

    def follow_steps(self, patterns, waits):
        self.step_waits = waits

    power_cut = kill
    slow = unslow = pause = resume = add_links = remove_links = interfere = stop_interfering = ignore


class Player:
    def __init__(self, faults, model=THREE_REPLICAS, seed=0, **declared):
        self.plan = plan_with(faults, model, seed)
        self.backend = Backend(model)
        self.begun = []
        self.skipped = []
        self.now_ns = 0
        self.scheduler = ChainedScheduler(self.plan, self.backend, self._record)
        self.scheduler.nodes.crash_stop.update(
            number for number, node in enumerate(model.nodes) if node not in model.restarting
        )
        self.scheduler.follow_steps(Declared(model, {}, **declared))
        self.scheduler.start()

    def _record(self, edge, index, kind, names, evidence):
        if edge == "note":
            self.skipped.append(evidence["not_begun"])
        if edge == "begin":
            self.begun.append((self.plan.faults[index], names))

    def prints(self, kind, party, instance, ballot="", sender=None):
        self.backend.steps.append(PrintedStep(kind, party, (sender,) if sender else (), "", str(instance), str(ballot)))
        self.scheduler.observe(party.node, "replica", STEP, 0, self.now_ns)

    def causes(self, event, party):
        self.scheduler.observe(party.node, "replica", event, 0, self.now_ns)

    def waits(self, time_ns):
        self.now_ns += time_ns
        self.backend.time_ns = self.now_ns
        self.scheduler.advance(self.now_ns)

    @property
    def away(self):
        return [name for index in self.scheduler.active() for name in self.scheduler.targets_of(index)]


def plan_with(faults, model=THREE_REPLICAS, seed=0):
    roles = tuple((role, len(nodes)) for role, nodes in model.roles.items() if role)
    cluster = Cluster("system", len(model.nodes), roles=roles)
    return Plan(seed=seed, cluster=cluster, system=SystemUsed("mine.py", plugin="consensus"), faults=tuple(faults))


def cut(episode, stage, trigger, until="step:rival-quorum", target="step:proposer,voters"):
    return Fault("partition", target, trigger=trigger, until=until, duration_ns=SECOND, episode=episode, stage=stage)


def three_ballots(episode=1):
    return [cut(episode, 1, "step:vote"), cut(episode, 2, "step:rival-quorum")]


def test_each_stage_waits_for_a_quorum_of_another_ballot_in_the_same_instance():
    player = Player(three_ballots())
    player.prints("accepted", N1, 7, 1)
    assert player.away == ["n1"]
    player.prints("accepted", N2, 6, 2)
    player.prints("accepted", N3, 6, 2, sender=N2)
    player.prints("accepted", N2, 7, 2)
    player.prints("accepted", N2, 7, 2)
    assert player.away == ["n1"]
    player.prints("accepted", N3, 7, 2, sender=N2)
    assert player.away == ["n2"]
    player.prints("accepted", N3, 7, 3)
    player.prints("accepted", N1, 7, 3, sender=N3)
    assert player.away == []
    assert player.scheduler.is_finished()


def test_ballot_is_the_same_in_another_spelling():
    player = Player([cut(1, 1, "step:vote")])
    player.prints("promised", N1, "", "(3,1)")
    player.prints("promised", N2, "", "(3,1)", sender=N1)
    player.prints("accepted", N1, 0, "[3, 1]")
    assert player.away == ["n1"]
    player.prints("accepted", N2, 0, "3.1")
    player.prints("accepted", N3, 0, "3.1")
    assert player.away == ["n1"], "its own quorum is not that of a rival"


@pytest.mark.parametrize(
    ("low", "high"), [("9", "10"), ("(3, 'p9')", "[3,p10]"), ("3:10ab", "3:9f3c"), ("3:c2", "10:1a")]
)
def test_ballots_can_be_compared(low, high):
    ballots = Ballots(Declared(THREE_REPLICAS, {}))
    assert ballots.is_below(low, high)
    assert not ballots.is_below(high, low)
    assert not ballots.is_below(low, low)


def test_a_leader_that_votes_after_a_forwarded_value_is_its_own_proposer():
    player = Player([cut(1, 1, "step:vote", target="step:proposer")])
    player.prints("promised", N1, "", 1)
    player.prints("promised", N2, "", 1, sender=N1)
    player.prints("accepted", N1, 0, 1, sender=N3)
    assert player.away == ["n1"]


def test_episode_is_given_up_when_the_others_have_gone_on():
    player = Player(three_ballots(1) + three_ballots(2))
    player.prints("accepted", N1, 0, 1)
    for instance in (1, 2, 3):
        assert player.away == ["n1"]
        player.prints("learned", N2, instance)
    assert player.away == []
    player.prints("accepted", N2, 0, 2)
    assert player.away == [], "the next episode needs a new instance"
    player.prints("accepted", N2, 4, 2)
    assert player.away == ["n2"]


def test_duration_limits_the_wait_and_skips_the_remaining_stages():
    player = Player(three_ballots())
    player.prints("accepted", N1, 0, 1)
    player.waits(SECOND)
    player.prints("accepted", N2, 0, 2)
    player.prints("accepted", N3, 0, 2)
    assert len(player.begun) == 1
    assert player.skipped == ["trigger 'step:rival-quorum' had not fired when its episode ended"]
    assert player.scheduler.is_finished()


def test_the_step_that_begins_a_fault_does_not_end_it():
    player = Player([cut(1, 1, "step:learned", until="step:decided", target="step:author")])
    player.prints("learned", N3, 0)
    assert player.away == ["n3"]


@pytest.mark.parametrize("target", ["step:author", "agent:n3"])
def test_decisions_of_an_absent_node_do_not_end_its_absence(target):
    player = Player([cut(1, 1, "step:decided", until="step:decided", target=target)])
    player.prints("learned", N3, 0)
    player.prints("learned", N3, 1)
    assert player.away == ["n3"]
    player.prints("learned", N2, 2)
    assert player.away == []


def mute(fault):
    return replace(fault, params={"shape": "one_way", "direction": "mute", "in_flight": "held"})


def test_quorum_that_a_mute_agent_completes_is_an_event_at_the_next_vote():
    player = Player([mute(cut(1, 1, "step:vote")), cut(1, 2, "step:rival-quorum")])
    player.prints("accepted", N1, 0, 1)
    player.prints("accepted", N2, 0, 2)
    player.prints("accepted", N1, 0, 2, sender=N2)
    assert player.away == ["n1"]
    player.prints("accepted", N3, 0, 2, sender=N2)
    assert player.away == ["n2"]


def test_file_of_an_absent_agent_is_no_step():
    player = Player([cut(1, 1, "step:vote", until="file:rename *")])
    player.prints("accepted", N1, 0, 1)
    player.scheduler.observe(N1.node, "replica", "file:rename *", 0, 0)
    assert player.away == ["n1"]
    player.scheduler.observe(N2.node, "replica", "file:rename *", 0, 0)
    assert player.away == []


def test_later_stage_leaves_a_quorum_beside_those_still_away():
    player = Player([cut(1, 1, "step:vote", until="step:decided"), cut(1, 2, "step:rival-vote")])
    player.prints("accepted", N1, 0, 1)
    player.prints("accepted", N2, 0, 2)
    assert player.away == ["n1"]


def test_decision_chooses_no_instance_so_a_lag_can_precede_the_first_stop():
    lag = cut(1, 1, "step:decided", until="5th step:vote", target="step:author")
    player = Player([lag, cut(1, 2, "5th step:vote")])
    player.prints("learned", N3, 0)
    for instance in range(1, 5):
        player.prints("accepted", N1, instance, 1)
        player.prints("learned", N1, instance)
    assert player.away == ["n3"]
    player.prints("accepted", N1, 5, 1)
    assert player.away == ["n1"]


def test_stage_that_waits_ignores_earlier_steps():
    player = Player([replace(cut(1, 1, "step:vote"), wait_ns=SECOND)])
    player.prints("accepted", N1, 0, 1)
    assert player.away == []
    assert not player.scheduler.is_finished()
    player.waits(SECOND)
    player.prints("accepted", N1, 1, 1)
    assert player.away == ["n1"]


def test_stage_that_is_given_up_while_it_waits_is_never_armed():
    player = Player([replace(cut(1, 1, "step:vote"), wait_ns=SECOND)])
    for instance in range(13):
        player.prints("learned", N1, instance)
    player.waits(SECOND)
    player.prints("accepted", N1, 20, 1)
    assert player.begun == []
    assert player.scheduler.is_finished()


def waiting_for_learners(kind="delay", target="all", **declared):
    """All have learned instance 0 when the wait begins. A second episode follows it."""
    wait = Fault(kind, target, trigger="sent", until="step:caught-up", duration_ns=SECOND, episode=1)
    player = Player([wait, cut(2, 1, "sent", target="step:author")], **declared)
    for party in (N1, N2, N3):
        player.prints("learned", party, 0)
    player.causes("sent", N1)
    return player


def test_load_trickles_and_then_pauses_until_each_learner_has_a_new_instance():
    player = waiting_for_learners()
    player.prints("learned", N1, 1)
    player.prints("learned", N2, 1)
    assert player.backend.orders == ["trickle"]
    player.prints("learned", N1, 2)
    assert player.backend.orders == ["trickle", "hold"]
    player.prints("learned", N3, 1)
    assert player.backend.orders == ["trickle", "hold", "release"]
    assert player.away == []
    assert not player.scheduler.seems_stuck


def test_one_learner_is_enough_if_catching_up_is_waived():
    player = waiting_for_learners(claims_catch_up=False)
    player.prints("learned", N1, 1)
    assert player.away == []


def test_node_that_was_down_during_a_wait_returns_when_the_others_have_gone_on():
    player = waiting_for_learners("kill", "step:author")
    player.prints("learned", N2, 1)
    assert player.backend.down == {N1.node}
    player.prints("learned", N3, 1)
    assert player.backend.down == set()


def test_nothing_cures_a_system_that_seems_stuck():
    player = waiting_for_learners("kill", "step:author")
    player.waits(SECOND)
    player.causes("sent", N2)
    assert player.scheduler.seems_stuck
    assert len(player.begun) == 1
    player.scheduler.heal_all()
    assert player.backend.down == {N1.node}


def test_stage_whose_trigger_does_not_come_in_time_is_skipped():
    at_sync = replace(cut(1, 2, "before file:sync *", target="step:others"), within_ns=SECOND // 4)
    crash = Fault("kill", "step:author", trigger="sent", duration_ns=SECOND, episode=1, stage=3)
    player = Player([cut(1, 1, "step:vote"), at_sync, crash])
    player.prints("accepted", N1, 0, 1)
    player.causes("sent", N2)
    assert player.backend.down == set()
    player.waits(0)
    player.waits(SECOND // 4)
    player.causes("sent", N2)
    assert player.skipped == ["trigger 'before file:sync *' did not fire"]
    assert player.backend.down == {N2.node}


def take_random_steps(player, rng):
    parties = list(map(Party, range(len(player.backend.model.nodes))))
    for number in range(250):
        kind = rng.choice(
            (
                printed_steps.PROMISED,
                printed_steps.ACCEPTED,
                printed_steps.ACCEPTED,
                printed_steps.LEARNED,
                printed_steps.REPLIED,
            )
        )
        ballot = "" if kind == printed_steps.LEARNED else rng.randint(1, 3)
        player.prints(kind, rng.choice(parties), number // 10, ballot, rng.choice(parties))
        if rng.random() < 0.1:
            player.waits(10**13)
        player.causes("sent", rng.choice(parties))
        player.scheduler.seems_stuck = False  # the later episodes are of interest too


def test_generated_episodes_keep_to_generated_models():
    begun = Counter()
    for seed in range(40):
        rng = random.Random(seed)
        model = generated_model(rng)
        faults = [fault for fault in faults_of(model, generated_scale(rng), seed) if fault.episode]
        if not faults or model.is_one_program:
            continue
        player = Player(faults, model, seed)
        take_random_steps(player, rng)
        crashed = {node for fault, names in player.begun if fault.kind in ("kill", "power") for node in names}
        for role, nodes in model.roles.items():
            assert len(crashed.intersection(nodes)) <= model.max_down.get(role, len(nodes))
            assert len(crashed.intersection(nodes) - set(model.restarting)) <= model.spare(role)
            absences = (names for fault, names in player.begun if fault.until and printed_steps.is_step(fault.target))
            assert all(len(set(names).intersection(nodes)) <= model.may_be_absent(role) for names in absences)
        begun.update(fault.kind for fault, _ in player.begun)
    assert begun.keys() >= USUAL_KINDS - {"stutter"}


@pytest.mark.parametrize(
    ("faults", "problem"),
    [
        ([cut(0, 0, "step:vote")], 'add "episode": 1'),
        ([cut(1, 1, "quorum")], "write 'step:quorum'"),
        ([cut(1, 1, "step:vote", target="proposer,voter")], "write 'step:proposer,voter'"),
        ([cut(1, 1, "step:votes")], "step:vote"),
        ([cut(1, 1, "step:vote", target="step:leader")], "allowed: author, proposer"),
        ([cut(1, 1, "step:vote"), cut(1, 1, "step:quorum")], "give it a later `stage`"),
        ([cut(1, 1, "step:vote"), replace(cut(1, 1, "step:vote"), wait_ns=1)], "armed together"),
        ([Fault("kill", "one", at_ns=0, episode=1)], "begins at its trigger"),
        (
            [Fault("partition", "one", at_ns=0, duration_ns=1, params={"in_flight": "lost"})],
            "only the faults of an episode",
        ),
    ],
)
def test_mistakes_in_a_plan_are_named(faults, problem):
    with pytest.raises(PlanError) as error:
        validate(plan_with(faults))
    assert problem in str(error.value)


def test_lower_ballot_that_completes_its_quorum_late_does_not_replace_the_leader():
    player = Player([cut(1, 1, "step:vote")])
    for party, ballot in ((N1, 5), (N2, 6), (N3, 6), (N2, 5)):
        player.prints("promised", party, "", ballot)
    player.prints("accepted", N3, 1, 6)
    assert player.begun


def test_spent_run_skips_to_its_closing_episode_and_forgets_the_others():
    closing = Fault("pause", "it", trigger="sent", duration_ns=SECOND, episode=3, stage=1, scenario=CLOSING + "last")
    chains = [replace(cut(episode, 1, "step:vote"), scenario="chain") for episode in (1, 2)]
    player = Player([closing, *chains])
    assert player.scheduler.skip_to_closing()
    player.prints("accepted", N1, 1, 1)
    player.causes("sent", N2)
    assert player.begun == [(closing, ("n2",))]
    player.waits(SECOND)
    assert not player.scheduler.skip_to_closing()
    player.scheduler.drop_unreached_episodes()
    assert player.scheduler.plan.faults == (closing, chains[0])
