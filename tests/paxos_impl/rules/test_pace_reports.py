"""Reports of the leader's pace are rationed."""

from paxos_impl.timing.pace_reports import EAGER_TIMEOUTS, GAIN_PER_HEARTBEAT, REPLY_TIMEOUTS, PaceReports
from tests.paxos_impl.rules.clocked_node import (
    BEAT,
    HOUR,
    MS,
    TIMEOUT,
    ClockedNode,
)


def test_silent_follower_soon_gets_one_report_for_each_timeout():
    reports = PaceReports(ClockedNode().context)
    beats = TIMEOUT // BEAT
    eager = EAGER_TIMEOUTS * beats
    assert [beat for beat in range(eager + 2 * beats) if reports.recipients(BEAT)] == [*range(eager + 1), eager + beats]


def test_reply_stops_reports_unless_the_leader_is_much_slower():
    reports = PaceReports(ClockedNode().context)
    reports.recipients(BEAT)
    reports.note_reply(0, BEAT, BEAT)
    reports.note_reply(0, HOUR, BEAT)  # not asked for
    reports.note_reply(7, HOUR, BEAT)  # no proposer
    limit_ns = 2 * BEAT + BEAT // GAIN_PER_HEARTBEAT
    assert reports.recipients(limit_ns) == [1]
    assert reports.recipients(limit_ns + 1) == [0, 1]


def test_unusually_slow_reply_expires_soon_and_later_each_time():
    node = ClockedNode()
    reports = PaceReports(node.context)
    reports.recipients(MS)
    for pace_ns, timeouts in ((MS, REPLY_TIMEOUTS), (BEAT, 1), (BEAT, 2), (BEAT, 4), (MS, REPLY_TIMEOUTS)):
        reports.note_reply(0, pace_ns, best_ns=MS)
        node.wait(timeouts * TIMEOUT - 1)
        assert 0 not in reports.recipients(MS)
        node.wait(1)
        assert 0 in reports.recipients(MS)
