"""Link faults between the processes of one node."""

import sys
from pathlib import Path

import pytest

from harness.errors import UserError
from harness.runs.execute import execute
from nemesis.backend_interface import LinkRule
from nemesis.faults import Fault, fault_params
from nemesis.plan import MILLISECOND, Plan

MAILBOXES = Path(__file__).parents[1] / "programs" / "mailboxes.py"
THREADS = MAILBOXES.with_name("threads.py")
IN_ORDER = [f"{name}{number}" for number in range(20) for name in "ab"]
NOISE = {"probability": 0.4, "jitter_ns": 100 * MILLISECOND}
SENT_IS_READABLE = """
import multiprocessing, time
queue, sent = multiprocessing.SimpleQueue(), multiprocessing.RawValue("i")
def send():
    for number in range(20):
        queue.put(number)
        sent.value += 1
        time.sleep(0.01)
multiprocessing.get_context("fork").Process(target=send).start()
for number in range(20):
    while sent.value <= number:
        time.sleep(0.005)
    assert not queue.empty() and queue.get() == number
"""
FIRST_MESSAGE = """
import multiprocessing, time
queue, start = multiprocessing.Queue(), time.time()
def send():
    queue.put(1)
    time.sleep(0.1)
    print("sender", round(time.time() - start))
multiprocessing.get_context("fork").Process(target=send).start()
queue.get()
print("receiver", round(time.time() - start))
"""
DATAGRAMS = """
import select, socket
sock = socket.socket(type=socket.SOCK_DGRAM)
sock.bind(("127.0.0.1", 7000))
sock.sendto(b"hello", ("127.0.0.1", 7000))
while select.select([sock], [], [], 1)[0]:
    print(sock.recv(9).decode())
"""


def start(cluster, arguments, kind, **params):
    rule = LinkRule(0, kind, 0, 0, fault_params(Fault(kind, "all", params=params)), "test")
    cluster.simulation.network.links.activate([rule])
    cluster.start_command(0, (sys.executable, "-S", "-u", *map(str, arguments)))


def run(cluster, arguments, kind, **params):
    start(cluster, arguments, kind, **params)
    return cluster.finish(0)


def assert_senders_keep_order(lines):
    assert len(lines) == 2, lines
    for line in lines:
        by_sender = sorted(line.split(), key=lambda name: name[0])
        assert by_sender == IN_ORDER[::2] + IN_ORDER[1::2]


@pytest.mark.parametrize("transport", ["Queue", "SimpleQueue", "pipe", "unix", "tcp"])
@pytest.mark.parametrize(
    ("start_method", "padding_bytes"), [("fork", 0), pytest.param("spawn", 100_000, marks=pytest.mark.slow)]
)
@pytest.mark.nightly_except("fork-*", "spawn-*-Queue")
def test_senders_overtake_each_other_and_keep_their_own_order(cluster, transport, start_method, padding_bytes):
    lines = run(cluster, (MAILBOXES, transport, start_method, padding_bytes), "reorder", **NOISE)
    assert_senders_keep_order(lines)
    assert lines[0] != lines[1]
    assert cluster.simulation.network.remove_links(0)["reordered"] > 0


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["drop", "duplicate"])
def test_queue_never_loses_or_repeats_a_message(cluster, kind):
    assert run(cluster, (MAILBOXES, "Queue", "fork", 0), kind, probability=1.0) == [" ".join(IN_ORDER)] * 2
    assert "untouched" in cluster.simulation.network.remove_links(0)


@pytest.mark.slow
def test_tcp_data_after_the_fault_does_not_overtake_late_data(cluster):
    start(cluster, (MAILBOXES, "tcp", "fork", 0), "delay", delay_ns=1000 * MILLISECOND)
    cluster.advance(17)
    handshakes = 4 * 3
    assert 0 < cluster.simulation.network.remove_links(0)["delayed"] - handshakes < 2 * len(IN_ORDER)
    assert_senders_keep_order(cluster.finish(0))


@pytest.mark.slow
def test_completed_write_is_readable(cluster):
    run(cluster, ("-c", SENT_IS_READABLE), "reorder", **NOISE)
    assert cluster.simulation.network.remove_links(0)["reordered"] > 0


@pytest.mark.slow
def test_sender_goes_on_while_its_first_message_is_late(new_cluster):
    cluster = new_cluster(seed=0)  # without preemption, a new feeder always has to wait for its message
    assert run(cluster, ("-c", FIRST_MESSAGE), "delay", delay_ns=3000 * MILLISECOND) == ["sender 0", "receiver 3"]


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "copies"), [("drop", 0), ("duplicate", 2)])
def test_loopback_datagrams_are_lost_and_repeated(cluster, kind, copies):
    assert run(cluster, ("-c", DATAGRAMS), kind, probability=1.0) == ["hello"] * copies


@pytest.mark.parametrize("transport", ["Queue", "SimpleQueue", "unix"])
@pytest.mark.slow
def test_broadcasts_of_threads_overtake_each_other(new_cluster, transport):
    lines = run(new_cluster(), (THREADS, transport), "reorder", **NOISE)
    assert_senders_keep_order(lines)
    assert lines[0] != lines[1]


@pytest.mark.slow
def test_same_seed_gives_same_run(new_cluster):
    digests = set()
    for cluster in (new_cluster(), new_cluster()):
        run(cluster, (MAILBOXES, "Queue", "fork", 0), "reorder", **NOISE)
        digests.add(cluster.simulation.finish("")["digest"])
    assert len(digests) == 1


def test_real_time_refuses_it(tmp_path):
    fault = Fault("delay", "all", at_ns=0, duration_ns=MILLISECOND, params={"way": "within"})
    with pytest.raises(UserError, match="torture simulate"):
        execute(Plan(seed=1, faults=(fault,)), store=tmp_path)
