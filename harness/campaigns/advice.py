"""Names the one hook or setting whose absence has limited a campaign most.

Each rule needs a gap in the system file, and a measurement that shows that the gap has mattered. The first rule that
applies wins. The rules about snapshots come last, because they are guesses: the program may take none.
"""

from collections.abc import Iterator
from typing import NamedTuple

from harness.errors import UserError
from harness.system_kind import kind_declared_by
from harness.systems.loading.from_plan import is_bundled, named_system, system_of
from harness.systems.loading.hooks import cluster_sizes, other_sizes, roles_of, trusted_names
from harness.systems.settings import Between
from harness.systems.system import System, defines_digest, defines_leader, offers, replaces_nodes
from harness.text.plurals import count
from nemesis.plan import Plan
from nemesis.search_memory.memory import SHORTENED, Memory
from nemesis.tolerance.excluded_faults import ruled_out
from nemesis.triggers.sites import FILE
lazy from harness.programs.servers.storm.effects import STATE_WORDS, never_seen
lazy from harness.programs.servers.storm.ladders import PERIODIC_WORK, STATE_TRANSFER

MIN_EPISODES = 5
"""A shorter campaign has measured too little."""


class Gaps(NamedTuple):
    """The optional hooks and settings that a system file lacks."""

    threshold: bool = False
    snapshot_action: bool = False
    replace: bool = False
    leader: bool = False
    digest: bool = False
    delete: bool = False
    cluster_sizes: bool = False
    votes: bool = False


def gaps_of(plan: Plan) -> Gaps:
    """The gaps in the plan's system file. A bundled system has none, because the user has not written it."""
    if is_bundled(plan):
        return Gaps()
    try:
        system = system_of(plan)
    except UserError:  # the runs report it
        return Gaps()
    return kind_declared_by(system).gaps(plan, system)


def gaps_of_server(plan: Plan, system: System) -> Gaps:
    if trusted_names(system) and not defines_leader(system):  # an application has no replicas or snapshots of its own
        return Gaps()
    is_replicated = plan.cluster.nodes > 1 or bool(other_sizes(system))
    fails_over = is_replicated and system.failover_s > 0
    methods = offers(system)
    takes_extras = not named_system(plan).workload and system.consistency == "linearizable"
    return Gaps(
        threshold=not any(isinstance(values, Between) for values in system.settings.values()),
        snapshot_action=not any(STATE_WORDS.search(action) for action in system.actions),
        replace=fails_over and not replaces_nodes(system) and "wipe" not in ruled_out(system.excluded_faults),
        leader=fails_over and not defines_leader(system) and "elected" not in system.log_events,
        digest=is_replicated and not defines_digest(system),
        delete=takes_extras and "write" in methods and "delete" not in methods,
        cluster_sizes=fails_over and not roles_of(system) and not cluster_sizes(system),
    )


def advice(gaps: Gaps, memory: Memory) -> str:
    """One sentence, or "" if nothing applies."""
    if gaps.votes:
        return (
            "if it is a Paxos, let acceptors print, and declare `promised` and `accepted`; "
            "only the learners were checked, and few mistakes reach them"
        )
    if shortened := memory.tried.get(SHORTENED):
        return (
            "mark the argument that names an independent object with `key()`, without values, which allows longer runs; "
            f"{count(shortened, 'run')} ended early, because more unanswered changes would make a bug too hard to prove"
        )
    if memory.episodes < MIN_EPISODES or not any(gaps):
        return ""
    return next(_applicable(gaps, memory), "")


def _applicable(gaps: Gaps, memory: Memory) -> Iterator[str]:
    episodes = count(memory.episodes, "fault scenario")
    missed = never_seen(memory)
    no_snapshot = any(effect.startswith(PERIODIC_WORK.effect) for effect in missed)
    no_transfer = any(effect.startswith(STATE_TRANSFER.effect) for effect in missed)
    file_strikes = sum(sum(kinds.values()) for site, kinds in memory.strikes.items() if site.startswith(FILE))
    at_files = f"{count(file_strikes, 'fault')} hit file operations"

    if no_transfer and gaps.replace:
        yield f"define `replace()`, so that an empty node must fetch the state; {episodes} saw no state transfer"
    if gaps.leader:
        yield f"define `leader()`, if your system has one; {episodes} had to guess which node leads"
    if file_strikes and gaps.digest:
        yield f"define `digest()`; {at_files}, but only reads could show that a node's own copy had diverged"
    if gaps.replace:
        yield f"define `replace()`, if a member can be replaced; none of {episodes} tested that"
    if file_strikes and gaps.delete:
        yield f"give your client `delete(key)`; {at_files}, but no deleted data could come back"
    if gaps.cluster_sizes:
        yield f"list the numbers of nodes that work, as `cluster_sizes = (1, 3, 5)`; all {episodes} had the same number"
    if no_snapshot and gaps.threshold and gaps.snapshot_action:
        yield (
            "if your program takes snapshots, put its threshold in `settings`, as `Between(10, 500)`; "
            f"{episodes} saw none, even under a surge of writes"
        )
    if (no_snapshot or no_transfer) and gaps.snapshot_action:
        unseen = "snapshot" if no_snapshot else "state transfer"
        yield f"list a method `snapshot` in `actions`, if an operator can ask for one; {episodes} saw no {unseen}"
