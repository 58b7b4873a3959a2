"""The strategies for the built-in Paxos. Their order affects the plans that the portfolio generates."""

from nemesis.strategy import Strategy
lazy from harness.paxos.strategies import (
    bad_clocks,
    checksums,
    combined_features,
    crash_before_first_sync,
    crash_in_recovery,
    critical_steps,
    damaged_disk,
    epochs,
    extreme_sizes,
    isolated_leader,
    large_values,
    lasting_faults,
    late_messages,
    leader_behind_compaction,
    log_gaps,
    long_promise,
    lossy_leaders,
    lost_replies,
    malformed,
    members,
    message_orders,
    multi_ops,
    only_witness_lost,
    portfolio,
    power_sweep,
    reads,
    repeated_crash,
    replace_live_leader,
    resumed_election,
    rolling_outage,
    short_lived_leaders,
    sizes,
    slow_everything,
    snapshot_catch_up,
)
lazy from nemesis.strategies import (
    fast_uniform,
    jepsen,
    jepsen_fixed,
    leader_failover,
    no_faults,
    pct,
    random_link_cuts,
    swarm,
    torture,
)

FOR_BUILT_IN_PAXOS = (
    Strategy("no-faults", "no faults, to check the setup", lambda: no_faults, weight=0.02),
    Strategy(
        "fast_uniform",
        "a random fault on a random target, about once per election timeout",
        lambda: fast_uniform,
        weight=0.1,
    ),
    Strategy(
        "swarm", "like fast_uniform, but each plan uses only some kinds, at its own pace", lambda: swarm, weight=0.1
    ),
    Strategy(
        "critical-steps",
        "faults at the leader, with a bare quorum left, or between append and sync",
        lambda: critical_steps,
        weight=0.2,
    ),
    Strategy(
        "replace-live-leader",
        "working leaders are replaced; some of their messages arrive much later",
        lambda: replace_live_leader,
        weight=0.09,
    ),
    Strategy(
        "short-lived-leaders",
        "several leaders in a row, each of which reaches only a few nodes",
        lambda: short_lived_leaders,
        weight=0.08,
    ),
    Strategy(
        "lossy-leaders",
        "each leader loses many of its messages, and is soon replaced",
        lambda: lossy_leaders,
        weight=0.1,
    ),
    Strategy(
        "rolling-outage",
        "nodes go down in turn, so each must catch up from others that have gaps too",
        lambda: rolling_outage,
        weight=0.1,
    ),
    Strategy(
        "random-link-cuts",
        "random one-way links are cut, and the set changes about once per election timeout",
        lambda: random_link_cuts,
        weight=0.1,
    ),
    Strategy(
        "crash-in-recovery",
        "a bare quorum with slow disks crashes, and crashes again during recovery",
        lambda: crash_in_recovery,
        weight=0.12,
    ),
    Strategy(
        "repeated-crash", "a node crashes again while it recovers from a crash", lambda: repeated_crash, weight=0.08
    ),
    Strategy(
        "snapshot-catch-up",
        "a lagging node needs a snapshot, and faults hit while it fetches one",
        lambda: snapshot_catch_up,
        weight=0.1,
    ),
    Strategy(
        "isolated-leader",
        "a cut-off leader accepts its own proposals, and returns to a log with other values",
        lambda: isolated_leader,
        weight=0.12,
    ),
    Strategy(
        "lasting-faults",
        "one or two faults that stay, such as a dead node and a slow disk; a working quorum must keep serving",
        lambda: lasting_faults,
    ),
    Strategy(
        "slow-everything",
        "all links and disks are slow for a long time; the cluster must recover after the heal",
        lambda: slow_everything,
        weight=0.1,
    ),
    Strategy(
        "late-messages",
        "single messages are lost, held back for long, or repeated much later",
        lambda: late_messages,
        weight=0.08,
    ),
    Strategy(
        "pct",
        "links have random priorities: messages on fast links overtake those on slow ones",
        lambda: pct,
        weight=0.03,
    ),
    Strategy(
        "extreme-sizes",
        "like another strategy, with even node counts, tiny pages, short queues, full lists",
        lambda: extreme_sizes,
        weight=0.15,
    ),
    Strategy(
        "lost-replies",
        "replies are lost and clients give up; their requests arrive again later, at other nodes",
        lambda: lost_replies,
        weight=0.1,
    ),
    Strategy(
        "crash-before-first-sync",
        "a restarted node loses power again before its first sync, several times",
        lambda: crash_before_first_sync,
        weight=0.1,
    ),
    Strategy(
        "only-witness-lost",
        "only one node knows what was chosen; it passes on part of it and never returns",
        lambda: only_witness_lost,
        weight=0.06,
    ),
    Strategy(
        "log-gaps",
        "a proposal reaches no node and the next one only a few, so later leaders must fill the gap",
        lambda: log_gaps,
        weight=0.12,
    ),
    Strategy(
        "bad-clocks",
        "failed elections and wrong clocks; after the heal, timers must not block progress",
        lambda: bad_clocks,
        weight=0.08,
    ),
    Strategy(
        "leader-behind-compaction",
        "the next leader lacks slots that another node has already compacted",
        lambda: leader_behind_compaction,
        weight=0.09,
    ),
    Strategy("power_sweep", "one power cut, at one append or sync of one node", lambda: power_sweep, weight=0.05),
    Strategy(
        "portfolio",
        "the default for simulating the built-in Paxos: picks another strategy by weight, usually adding a fault "
        "at the first leader",
        lambda: portfolio,
    ),
    Strategy(
        "sizes",
        "like portfolio, with many keys, large values, many clients, and slow machines and links",
        lambda: sizes,
    ),
    Strategy(
        "damaged-disk", "like portfolio, and a disk is lost or its newest record is corrupted", lambda: damaged_disk
    ),
    Strategy(
        "reads",
        "like portfolio, with read-index or lease reads while leaders are isolated, paused or replaced",
        lambda: reads,
    ),
    Strategy(
        "members", "like portfolio, and members are added, removed and replaced at critical moments", lambda: members
    ),
    Strategy("checksums", "like portfolio, with state checksums and memory corruption", lambda: checksums),
    Strategy("epochs", "like portfolio, with commands that are refused after a leader change", lambda: epochs),
    Strategy(
        "multi_ops", "like portfolio, with transactions, transfers and random multi-key commands", lambda: multi_ops
    ),
    Strategy(
        "combined-features",
        "like portfolio, combining several of: membership changes, lost disks, leases, checksums, epochs",
        lambda: combined_features,
    ),
    Strategy(
        "resumed-election",
        "a candidate reuses the promises of a failed phase 1, although another node has led since",
        lambda: resumed_election,
    ),
    Strategy(
        "long_promise",
        "a candidate needs many pages from a bare quorum, and is interrupted between them",
        lambda: long_promise,
    ),
    Strategy(
        "large-values",
        "values large enough to reach every size limit, with faults while they are transferred",
        lambda: large_values,
    ),
    Strategy("malformed", "like portfolio, and clients also send malformed requests", lambda: malformed),
    Strategy(
        "message-orders",
        "short runs without a clock or load, which choose the order of messages, timeouts, syncs and crashes",
        lambda: message_orders,
    ),
    Strategy("jepsen", "for comparison: one fault at a time, at least five election timeouts apart", lambda: jepsen),
    Strategy(
        "jepsen_fixed",
        "for comparison: like jepsen, with one cluster and one load of usual size, and a longer run",
        lambda: jepsen_fixed,
    ),
    Strategy(
        "leader-failover",
        "for the regression gate: only the leader is hit, and another one has time to take over",
        lambda: leader_failover,
    ),
    Strategy(
        "torture",
        "for real processes: about a minute of all kinds of faults and targets, with time to recover",
        lambda: torture,
    ),
)
