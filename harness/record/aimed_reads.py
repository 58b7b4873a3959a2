"""The moments at which the clients of a system with a printed log send extra reads."""

from enum import StrEnum

NOTE = "aimed_reads"
"""At the end of a run, and in the clients' report: each moment -> the reads that were sent at it."""


class Moment(StrEnum):
    ABSENT = "absent"
    ELECTED = "elected"
    RETURNED = "returned"
    RESTARTED = "restarted"
    BEHIND = "behind"
    SKIPPED = "skipped"


IN_WORDS = {
    Moment.ABSENT: "reads at a cut-off or paused node",
    Moment.ELECTED: "reads at a new leader",
    Moment.RETURNED: "reads just after a return",
    Moment.RESTARTED: "reads just after a restart",
    Moment.BEHIND: "reads while a node caught up",
    Moment.SKIPPED: "reads just after a learner skipped",
}
