"""TCP between nodes: messages in pieces, small buffers and keepalive. Also what tells nodes apart, and the start date."""

import json
import shutil
from datetime import UTC, datetime

import pytest

from harness.errors import UserError
from harness.runs.execute import execute
from harness.runs.system_plan import PlanOptions, plan_for
from nemesis.backend_interface import LinkRule
from nemesis.plan import SECOND, PlanError, Virtual, decode_plan, encode_plan

LISTEN = "peer = socket.create_server(('', PORT)).accept()[0]"
CONNECT = "time.sleep(0.1); peer = socket.create_connection((N1, PORT))"
SERVER = """
import socket, sys, threading, time
data = {}
def serve(peer):
    for line in iter(lambda: peer.recv(999), b"") if sys.argv[1] == "one-recv" else peer.makefile("rb"):
        key, *value = line.split() or [b""]
        data.update({key: value[0]} if value else {})
        peer.sendall(data.get(key, b"") + b"\\n")
if sys.argv[1] == "certificate" and time.time() < 1.78e9:
    sys.exit("x509: certificate has expired or is not yet valid")
server = socket.create_server(("", 7000))
while True:
    threading.Thread(target=serve, args=server.accept()[:1]).start()
"""
SYSTEM = """
import socket, sys
from harness import System

class Client:
    def __init__(self, address):
        self.file = socket.create_connection((address, 7000)).makefile("rw")

    def _ask(self, line):
        print(line, file=self.file, flush=True)
        return self.file.readline().strip() or None

    def read(self, key):
        return self._ask(key)

    def write(self, key, value):
        self._ask(f"{{key}} {{value}}")

class Store(System):
    nodes = 1
    {attribute}

    def command(self, node, cluster):
        return [sys.executable, "-S", "-c", {server!r}, {habit!r}]

    def connect(self, node, cluster):
        return Client(node.address)
"""


def plans(tmp_path, habit="lines", attribute="", seeds=range(1)):
    file = tmp_path / f"store{len(list(tmp_path.iterdir()))}.py"
    file.write_text(SYSTEM.format(server=SERVER, habit=habit, attribute=attribute))
    return [
        plan_for(PlanOptions(str(file), seed=seed, duration_ns=SECOND, rate=60, kinds=(), virtual=True))
        for seed in seeds
    ]


def verdict(plan, tmp_path):
    return execute(plan, tmp_path / "runs", backend="virtual", report=False).results.verdict


@pytest.mark.slow
@pytest.mark.parametrize("share", [0.0, 0.5])
def test_messages_arrive_in_pieces_only_if_the_plan_says_so(new_cluster, share):
    cluster = new_cluster(split_share=share)
    cluster.start(1, "execute", CONNECT, "for n in range(40): peer.send(b'%09d,' % n); time.sleep(0.1)")
    (line,) = cluster.run(0, "execute", LISTEN, "print('|'.join(map(bytes.decode, iter(lambda: peer.recv(99), b''))))")
    assert line.replace("|", "") == "".join(f"{n:09d}," for n in range(40))
    assert (line.count("|") > 39) == bool(share)


@pytest.mark.slow
def test_small_buffers_make_writes_short_and_lose_nothing(new_cluster):
    cluster = new_cluster(socket_buffer_bytes=4096, split_share=0.2)
    data = "data = bytes(range(251)) * 400"
    first = "print(done := peer.send(data, socket.MSG_DONTWAIT))"
    cluster.start(1, "execute", CONNECT, data, first, "print(done + peer.send(data[done:]))")
    assert cluster.run(0, "execute", LISTEN, data, "print(peer.recv(999_999, socket.MSG_WAITALL) == data)") == ["True"]
    assert cluster.finish(1) == ["4096", "100400"]


@pytest.mark.slow
def test_small_buffers_do_not_cap_the_bandwidth(new_cluster):
    cluster = new_cluster(socket_buffer_bytes=4096)
    cluster.simulation.network.links.activate([LinkRule(0, "delay", 1, 0, {"delay_ns": SECOND // 10, "jitter_ns": 0})])
    cluster.start(1, "execute", CONNECT, "peer.sendall(bytes(2_000_000))")
    (virtual_s,) = cluster.run(
        0, "execute", LISTEN, "peer.recv(2_000_000, socket.MSG_WAITALL); print(time.monotonic() - 1000)"
    )
    assert float(virtual_s) < 3  # 4,096 bytes in each round would take 49 s


@pytest.mark.parametrize(("partition_s", "outcome"), [(0, "0 30"), (4, "0 30"), (99, "110 11")])
@pytest.mark.slow
def test_keepalive_ends_a_connection_only_if_every_probe_is_lost(cluster, partition_s, outcome):
    options = "for name, value in ((4, 5), (5, 2), (6, 3)): peer.setsockopt(6, name, value)"  # idle, interval, count
    wait = "print(error_of(peer.recv, 1), round(time.monotonic() - 1000))"
    cluster.start(0, "execute", LISTEN, "time.sleep(30)")
    cluster.start(1, "execute", CONNECT, "peer.setsockopt(1, socket.SO_KEEPALIVE, 1)", options, wait)
    cluster.advance(4)
    cluster.simulation.network.links.activate([LinkRule(0, "partition", 0, 1, {})])
    cluster.advance(partition_s)
    cluster.simulation.network.remove_links(0)
    assert cluster.finish(1) == [outcome]


@pytest.mark.slow
def test_keepalive_notices_a_node_that_has_rebooted(cluster):
    options = "peer.setsockopt(1, socket.SO_KEEPALIVE, 1); peer.setsockopt(6, socket.TCP_KEEPIDLE, 5)"
    cluster.start(0, "execute", LISTEN, "time.sleep(99)")
    cluster.start(1, "execute", CONNECT, options, "print(errno.errorcode[error_of(peer.recv, 1)])")
    cluster.advance(1)
    cluster.simulation.cut_power(0, "lost", "")
    cluster.start_server(0)
    assert cluster.finish(1) == ["ECONNRESET"]


@pytest.mark.slow
def test_connect_goes_on_if_the_server_loses_power_before_its_reply_gets_through(cluster):
    cluster.simulation.network.links.activate([LinkRule(0, "drop", 0, 1, {"probability": 1.0})])
    cluster.start(0, "execute", LISTEN)
    connect = "peer = socket.socket(); peer.settimeout(60); time.sleep(0.1); print(peer.connect_ex((N1, PORT)))"
    cluster.start(1, "execute", connect)
    cluster.advance(2)
    cluster.simulation.cut_power(0, "lost", "")
    cluster.simulation.network.remove_links(0)
    cluster.start(0, "execute", LISTEN, "time.sleep(99)")
    assert cluster.finish(1) == ["0"]


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("ss", path="/usr/bin:/bin"), reason="ss is not installed")
def test_ss_lists_the_sockets_and_processes_of_its_own_node(cluster):
    cluster.start(1, "execute", "other = socket.create_server(('', 7001))", "time.sleep(99)")
    pid, row = cluster.run(
        0, "execute", "own = socket.create_server(('', PORT))", "print(os.getpid()); os.system('ss -ltnpH')"
    )
    assert row.split()[:4] == ["LISTEN", "0", "0", "0.0.0.0:7000"] and f"pid={pid}," in row


@pytest.mark.slow
def test_nodes_have_their_own_mac_addresses(cluster):
    by_call = "fcntl.ioctl(socket.socket(), 0x8927, b'net0'.ljust(40, bytes(1)))[18:24].hex(':')"
    seen = [
        cluster.run(node, "evaluate", f"{by_call} + '\\n' + open('/sys/class/net/net0/address').read()")
        for node in (0, 1)
    ]
    assert seen[0][0] == seen[0][1] != seen[1][0] == seen[1][1]


@pytest.mark.slow
def test_an_absolute_timer_follows_a_jump_of_the_wall_clock(cluster):
    arm = "libc.timerfd_settime(fd := libc.timerfd_create(0, 0), {}, struct.pack('4q', 0, 0, int(time.time()) + 100, 0), 0)"
    wait = "print(error_of(os.read, fd, 8), round(time.monotonic() - 1000))"
    for node, flags in enumerate((1, 3)):  # TFD_TIMER_ABSTIME, and with TFD_TIMER_CANCEL_ON_SET
        cluster.start(node, "execute", arm.format(flags), wait)
    cluster.advance(1)
    cluster.simulation.inject(0, "clock_jump", [0, 1], {"offset_ns": 60 * SECOND}, 0)
    assert [cluster.finish(node) for node in (0, 1)] == [["0 40"], ["125 1"]]


def test_generated_plans_vary_and_store_message_splitting_and_socket_buffer_size(tmp_path):
    generated = plans(tmp_path, seeds=range(30))
    assert {bool(plan.virtual.split_share) for plan in generated} == {False, True}
    assert {bool(plan.virtual.socket_buffer_bytes) for plan in generated} == {False, True}
    assert all(decode_plan(encode_plan(plan)) == plan for plan in generated)
    whole = plans(tmp_path, attribute="whole_messages = True", seeds=range(10))
    assert not any(plan.virtual.split_share or plan.virtual.socket_buffer_bytes for plan in whole)
    assert decode_plan(b"{}").virtual == Virtual("2026-01-01", split_share=0, socket_buffer_bytes=0)


@pytest.mark.slow
@pytest.mark.parametrize(("habit", "expected"), [("one-recv", "FAIL"), ("lines", "PASS")])
def test_a_server_that_expects_one_recv_for_each_message_fails(virtual_time, tmp_path, habit, expected):
    plan = max(plans(tmp_path, habit, seeds=range(10)), key=lambda one: one.virtual.split_share)
    results = execute(plan, tmp_path / "runs", backend="virtual", report=False).results
    assert results.verdict == expected and ("virtual.split_share" in str(results.checks)) == (expected == "FAIL")


@pytest.mark.slow
def test_the_start_date_sets_the_clock_and_the_times_of_files(new_cluster):
    cluster = new_cluster(start_date="2031-05-06T09:00:00+02:00")
    times = "time.time(), os.fstat(os.open('new', os.O_CREAT)).st_mtime"
    (line,) = cluster.run(0, "evaluate", f"{{time.strftime('%F %R', time.gmtime(one)) for one in ({times})}}")
    assert line == "{'2031-05-06 07:00'}"


def test_start_date_today_is_stored_as_a_fixed_time_not_in_the_past(tmp_path):
    before = datetime.now(UTC).replace(microsecond=0)
    (plan,) = plans(tmp_path, attribute='start_date = "today"')
    assert (
        0
        <= (datetime.fromisoformat(json.loads(encode_plan(plan))["virtual"]["start_date"]) - before).total_seconds()
        < 7200
    )


@pytest.mark.parametrize("date", ["tomorrow", "2026-13-01", "1900-01-01", ""])
def test_a_wrong_start_date_is_refused(tmp_path, date):
    with pytest.raises(UserError, match="start_date"):
        plans(tmp_path, attribute=f"start_date = {date!r}")
    with pytest.raises(PlanError, match=r"virtual\.start_date"):
        decode_plan(json.dumps({"virtual": {"start_date": date}}).encode())


@pytest.mark.slow
def test_error_for_a_not_yet_valid_certificate_suggests_setting_start_date(virtual_time, tmp_path):
    with pytest.raises(UserError, match=r'2026-01-01.*start_date = "today"'):
        verdict(*plans(tmp_path, "certificate"), tmp_path)
    assert verdict(*plans(tmp_path, "certificate", 'start_date = "2027-01-01"'), tmp_path) == "PASS"
