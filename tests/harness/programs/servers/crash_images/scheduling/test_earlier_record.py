"""What the clients of an image knew at its crash."""

import pytest

from harness.programs.servers.crash_images.earlier_record import history_until
from harness.programs.virtual.crash_images import Situation
from harness.record.rows import Operation


@pytest.mark.parametrize(("answered_ns", "outcome"), [(301, "ok"), (901, "info")])
def test_answer_counts_only_if_no_later_message_can_have_caused_it(answered_ns, outcome):
    history = [
        Operation("invoke", 100, 1, 1, "write", "k", "v", 100),
        Operation("ok", answered_ns, 1, 1, "write", "k", "v", 0, 0),
    ]
    situation = Situation("n1", "load", "", "sent", time_ns=200, reply_ns=300, next_reply_ns=900)
    assert [row.type for row in history_until(history, situation, ["n1"])] == ["invoke", outcome]
