"""What the recorded activity proves about a line, on written records: each excuse, and the near miss that must fail."""

import pytest

from harness.record import activity
from harness.record.activity import Act
from harness.record.excuses import STEP_IN_DOUBT
from harness.record.results import Verdict
from harness.record.rows import SUBMISSIONS, Operation, RowWriter
from tests.guilty_twins import guilty_twin
from tests.harness.programs.consensus.checkers.test_checks import NODES, VOTES, Record, ns

WHOLE_PROCESS = (Act.REST, Act.NODE_REST, Act.CRASH)
HANDLED = "receive, store, sync, {}, send, wait, rest, node_rest"
QUEUED = "receive, store, sync, wake, send, wait, 2:{}, 2:wait, rest, node_rest"


class ObservedRecord(Record):
    """Each node has one process at a time. Each act takes 10 µs."""

    def __init__(self, directory):
        super().__init__(directory)
        self.declared |= VOTES | {"submitted": ""}
        self.activity = []
        self.now_s = 1
        self.incarnations = dict.fromkeys(NODES, 1)
        (directory / "trace").mkdir()

    def do(self, node, script):
        """Acts and printed lines, separated by commas. ``2:`` before one gives it to a second thread.

        `` + `` joins the lines of one write. A number lets so many milliseconds pass.
        """
        for item in script.split(", "):
            if item.isdigit():
                self.now_s += int(item) / 1000
                continue
            thread, _, text = item.rpartition(":")
            incarnation = self.incarnations[node]
            pid = 100 * NODES.index(node) + 10 * incarnation
            act = Act.__members__.get(text.upper(), Act.PRINT)
            tid = 0 if act in WHOLE_PROCESS else pid + int(thread or 1)
            self.now_s += 1e-5
            self.activity.append((ns(self.now_s), NODES.index(node), pid, tid, act))
            if act is Act.PRINT:
                for line in text.split(" + "):
                    self.log(self.now_s, line, (node,), incarnation)
                (self.directory / "trace" / f"{node}.{incarnation}.pids").write_text(f"0 {pid}\n")
            self.incarnations[node] += act is Act.CRASH

    def finish(self):
        for node in NODES:
            self.do(node, "crash")
        (self.directory / activity.FILE).write_bytes(b"".join(activity.ROW.pack(*row) for row in self.activity))

    def result(self, name="votes"):
        self.finish()
        check = self.check(name)
        return check.violations[0].rule if check.violations else [excuse.rule for excuse in check.excused]

    def finding(self):
        """The broken rule, or else the agent and the cause of the only doubt."""
        self.finish()
        check = self.check("votes")
        if check.violations:
            return check.violations[0].rule
        [doubt] = check.stats["in_doubt"]
        assert doubt["instance"] == "0"
        assert doubt["agent"] in check.excused[0].example
        return doubt["agent"], doubt["cause"]


@pytest.fixture
def record(tmp_path):
    return ObservedRecord(tmp_path)


@guilty_twin("unchecked/step-in-doubt")
@pytest.mark.parametrize(
    ("before_crash", "expected"),
    [
        ("receive, promised 9", [STEP_IN_DOUBT]),
        ("receive, promised 9, store, sync", [STEP_IN_DOUBT]),
        ("receive, promised 9, 2:send", [STEP_IN_DOUBT]),
        ("receive, promised 9, sleep, rest, 2:send, rest", [STEP_IN_DOUBT]),
        ("receive, promised 9, wake, wait, 2:store, 3:send", [STEP_IN_DOUBT]),
        ("receive, promised 9, send", "promise/broken"),
        ("receive, promised 9, store, send", "promise/broken"),
        ("receive, promised 9, wake, wait, 2:send", "promise/broken"),
        ("receive, store, sync, promised 9, wake, 2:send", "promise/broken"),
    ],
)
def test_crash_loses_a_promise_only_before_its_reply(record, before_crash, expected):
    for node in NODES:
        record.do(node, HANDLED.format("promised 5"))
    record.do("n1", f"{before_crash}, crash")
    record.do("n1", HANDLED.format("accepted 0 5 x"))
    assert record.result() == expected


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        ("promised 9, send, receive, accepted 0 5 x, send", "promise/broken"),
        ("promised 9, send, 2:accepted 0 5 x, 2:send", [STEP_IN_DOUBT]),
        ("promised 9, send, rest, 2:receive, 2:accepted 0 5 x, 2:send", "promise/broken"),
    ],
)
def test_lines_of_two_threads_are_in_order_only_across_a_rest(record, script, expected):
    record.do("n1", f"receive, {script}")
    assert record.result() == expected


def test_lines_of_an_acceptor_that_stores_nothing_are_in_order_across_a_receive(record):
    record.do("n1", "receive, promised 9, send, receive, accepted 0 5 x, send, receive")
    assert record.result() == "promise/broken"


HANDED_OVER = "receive, store, wake, {0}:sync, timed_wait"
SYNCED = "{0}:pass, receive, {1}, send, timed_wait"


@pytest.mark.parametrize(("overlaps", "expected"), [(True, ("n1", "overlap")), (False, "promise/broken")])
def test_steps_of_coroutines_are_in_order_only_if_their_syncs_cannot_overlap(record, overlaps, expected):
    vote = [HANDED_OVER.format(2), SYNCED.format(2, "accepted 0 5 x")]
    promise = [HANDED_OVER.format(3), SYNCED.format(3, "promised 9")]
    record.do("n1", ", ".join([vote[0], *promise, vote[1]] if overlaps else [*promise, "rest", *vote]))
    assert record.finding() == expected


@pytest.mark.parametrize(
    ("between", "expected"), [("send", ("n1", "overlap")), ("send, receive, store, sync", "promise/broken")]
)
def test_lines_of_one_batch_have_no_order(record, between, expected):
    record.do("n1", f"receive, store, sync, promised 9, {between}, accepted 0 5 x, send, wait")
    assert record.finding() == expected


@pytest.mark.parametrize(("idle_ms", "expected"), [(1, ("n1", "overlap")), (50, "promise/broken")])
def test_vote_that_waits_for_a_timer_may_be_overtaken_only_for_so_long(record, idle_ms, expected):
    group_commit = "receive, timed_wait, rest, 10, store, sync, {}, send, timed_wait, rest"
    for node in ("n2", "n3"):
        record.do(node, group_commit.format("accepted 0 5 x"))
    record.do("n1", f"receive, timed_wait, rest, 1, {HANDLED.format('promised 9')}, {idle_ms}")
    record.do("n1", group_commit.format("accepted 0 5 x"))
    assert record.finding() == expected


@pytest.mark.parametrize(("is_new", "expected"), [(False, ("n1", "overlap")), (True, "promise/broken")])
def test_vote_is_after_a_promise_if_its_value_was_submitted_after_that(record, is_new, expected):
    record.declared["submitted"] = r"submitting (?P<value>.*)"
    submission = ("n2", "receive, submitting x, send")
    promise = ("n1", f"{HANDED_OVER.format(2)}, {HANDED_OVER.format(3)}, {SYNCED.format(3, 'promised 9')}")
    for node, script in (promise, submission) if is_new else (submission, promise):
        record.do(node, script)
    record.do("n1", f"{HANDED_OVER.format(3)}, {SYNCED.format(3, 'accepted 0 5 x')}")
    assert record.finding() == expected


def test_vote_is_after_a_promise_if_the_last_item_of_its_batch_was_submitted_after_that(record):
    record.declared |= {"submitted": r"submitting (?P<value>.*)", "items": r"\w+"}
    record.do("n2", "receive, submitting x, send")
    record.do("n1", f"{HANDED_OVER.format(2)}, {HANDED_OVER.format(3)}, {SYNCED.format(3, 'promised 9')}")
    record.do("n2", "receive, submitting y, send")
    record.do("n1", f"{HANDED_OVER.format(3)}, {SYNCED.format(3, 'accepted 0 5 x,y')}")
    assert record.finding() == "promise/broken"


@pytest.mark.parametrize(
    ("pending", "expected"), [(HANDED_OVER.format(2), ("n2", "crash-before-line")), ("rest", "decision/no-quorum")]
)
def test_crash_may_hide_a_step_that_another_has_overtaken(record, pending, expected):
    record.do("n1", f"{HANDED_OVER.format(2)}, {SYNCED.format(2, 'accepted 0 5 x')}, rest")
    record.do("n2", f"{pending}, {HANDED_OVER.format(3)}, {SYNCED.format(3, 'accepted 1 5 y')}")
    record.do("n2", "rest, crash" if pending == "rest" else "crash")
    record.do("n2", "receive, send, timed_wait, rest")
    record.do("n1", "receive, learned 0 x")
    assert record.finding() == expected


@pytest.mark.parametrize(
    ("printed", "expected"),
    [("accepted 0 5 x + learned 0 x", ("n2", "buffered")), ("accepted 0 5 x, send", "decision/no-quorum")],
)
def test_any_write_of_several_lines_may_be_a_flush(record, printed, expected):
    record.do("n1", HANDLED.format("accepted 0 5 x"))
    record.do("n2", "receive, send, wait, rest")
    record.do("n1", "receive, learned 0 x")
    record.do("n2", f"receive, store, sync, {printed}")
    assert record.finding() == expected


@pytest.mark.parametrize(
    ("colleague", "expected"), [("2:receive, 2:send", ("n2", "relayed")), ("sleep", "decision/no-quorum")]
)
def test_thread_that_sends_nothing_prints_for_others_only_if_there_are_any(record, colleague, expected):
    for node in NODES:
        record.do(node, f"{colleague}, promised 5, sleep, rest, node_rest")
    record.do("n1", "accepted 0 5 x, sleep, rest, node_rest, learned 0 x")
    record.do("n2", "accepted 0 5 x")
    assert record.finding() == expected


@pytest.mark.parametrize(
    ("before_crash", "is_new_ballot", "expected"),
    [
        ("2:receive, 2:store, 2:sync", False, [STEP_IN_DOUBT]),
        ("2:receive, 2:store, 2:sync", True, "promise/broken"),
        ("2:receive, 2:store, 2:sync, 2:promised 6, 2:send", False, "promise/broken"),
    ],
    ids=["stored and not printed", "its ballot began later", "crash after a reply"],
)
def test_vote_below_a_promise_may_repeat_one_that_a_crash_has_hidden(record, before_crash, is_new_ballot, expected):
    for node in NODES:
        record.do(node, HANDLED.format("promised 4" if is_new_ballot else "promised 5"))
    record.do("n1", f"{before_crash}, crash")
    for node in ("n2", "n3"):
        record.do(node, HANDLED.format("promised 5"))
    record.do("n1", HANDLED.format("promised 9"))
    record.do("n1", HANDLED.format("accepted 0 5 x"))
    assert record.result() == expected


@pytest.mark.parametrize(
    ("style", "comes", "expected"),
    [(HANDLED, True, "decision/no-quorum"), (QUEUED, True, [STEP_IN_DOUBT]), (QUEUED, False, "decision/no-quorum")],
    ids=["prompt", "queued", "queued and never printed"],
)
def test_vote_after_the_decision_counts_only_if_its_line_may_be_late(record, style, comes, expected):
    for node in NODES:
        record.do(node, style.format("promised 5"))
    record.do("n1", style.format("accepted 0 5 x"))
    record.do("n1", style.format("learned 0 x"))
    if comes:
        record.do("n2", style.format("accepted 0 5 x"))
    assert record.result() == expected


@pytest.mark.parametrize(
    ("before_crash", "expected"),
    [("receive, send", [STEP_IN_DOUBT]), ("receive, send, node_rest", "decision/no-quorum")],
)
def test_crash_takes_queued_lines_with_it_unless_the_queue_was_empty(record, before_crash, expected):
    for node in NODES:
        record.do(node, QUEUED.format("promised 5"))
    record.do("n2", f"{before_crash}, crash")
    record.do("n1", QUEUED.format("accepted 0 5 x"))
    record.do("n1", QUEUED.format("learned 0 x"))
    assert record.result() == expected


@pytest.mark.parametrize("is_real_time", [False, True])
def test_one_log_is_in_order_without_any_activity(tmp_path, is_real_time):
    record = Record(tmp_path)
    record.declared |= VOTES | {"is_real_time": is_real_time}
    record.log(1, "accepted 0 5 x")
    record.log(1, "promised 9")
    assert record.outcome("votes") is Verdict.PASS
    record.log(1.1, "accepted 1 5 y")
    assert record.outcome("votes") == "promise/broken"


@pytest.mark.parametrize(("voted_s", "expected"), [(1.01, Verdict.PASS), (1.1, "promise/broken")])
def test_close_lines_of_an_agent_with_a_disk_have_no_order_in_real_time(tmp_path, voted_s, expected):
    record = Record(tmp_path)
    record.declared |= VOTES | {"is_real_time": True, "restarts": True}
    record.log(1, "promised 9")
    record.log(voted_s, "accepted 0 5 x")
    assert record.outcome("votes") == expected


@pytest.mark.parametrize(
    ("script", "expected"),
    [("receive, submitting x, send", "validity/not-submitted"), (QUEUED.format("submitting x"), [STEP_IN_DOUBT])],
    ids=["prompt", "queued"],
)
def test_value_may_be_learned_before_its_line_only_if_that_is_late(record, script, expected):
    record.declared["submitted"] = r"submitting (?P<value>.*)"
    record.do("n1", "receive, send")
    record.do("n2", "receive, learned 0 x")
    record.do("n1", f"wait, rest, {script}")
    assert record.result("validity") == expected


@pytest.mark.parametrize(("offered_s", "expected"), [(0.999, Verdict.PASS), (1.001, "validity/not-submitted")])
def test_value_is_valid_only_after_the_harness_has_offered_it(tmp_path, offered_s, expected):
    record = Record(tmp_path)
    record.declared |= {"has_load": True, "submitted": ""}
    record.log(1, "learned 0 x", NODES)
    record.case()
    writer = RowWriter(tmp_path / SUBMISSIONS)
    writer.write([Operation("invoke", ns(offered_s), 0, 1, "submit", "", "x")])
    writer.close()
    assert record.outcome("validity") == expected
