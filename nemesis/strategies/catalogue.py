"""The strategies that need no knowledge of a protocol or its timing."""

from nemesis.strategy import Strategy
lazy from harness.programs.servers import storm
lazy from nemesis.strategies import crash_at_each_write, fixed_scenarios, lost_disks, rolling_upgrade

FOR_ANY_SYSTEM = (
    Strategy(
        "storm",
        "the default with --system: overlapping and chained faults, sized by the measured failover time. For the "
        "built-in Paxos, the same as fixed-scenarios",
        lambda: storm,
    ),
    Strategy(
        "fixed-scenarios",
        "for a system file: a fixed sequence of crashes, pauses, lossy links, partitions and power cuts",
        lambda: fixed_scenarios,
    ),
    Strategy(
        "crash-at-each-write",
        "for a system file: all nodes lose power at the 1st write after a start, at the 2nd write after a later "
        "start, and so on; odd seeds count syncs instead of writes",
        lambda: crash_at_each_write,
    ),
    Strategy(
        "rolling_upgrade",
        "for a system file: the default faults, while one node after the other is upgraded. The built-in Paxos has"
        " one version, and gets only the faults",
        lambda: rolling_upgrade,
    ),
    Strategy(
        "lost_disks",
        "for a system file: one node after the other loses its disk, and a new one takes its place",
        lambda: lost_disks,
    ),
)
