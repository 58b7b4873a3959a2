"""What only virtual time offers: determinism, faults of network, disk and clocks, isolation, and honest refusals."""

import ast
import py_compile
import time
from pathlib import Path

import pytest

from harness.backends.contract import CannotRun
from harness.programs.virtual.calls import ABSENT, HANDLERS, PASSED
from harness.programs.virtual.kernel import call_log, x86_64
from harness.programs.virtual.kernel.call_log import first_difference
from nemesis.backend_interface import LinkRule

LOSE_ALL = {"probability": 1.0, "limit": 0}


def cut(cluster, *links):
    cluster.simulation.network.links.activate(
        [LinkRule(0, "drop", source, target, LOSE_ALL) for source, target in links]
    )


def value(cluster, expression, node=0):
    return ast.literal_eval(cluster.run(node, "evaluate", expression)[-1])


def digest(cluster):
    return cluster.simulation.finish(str(cluster.directory / "data"))["digest"]


def test_no_syscall_is_classified_twice():
    modelled = {x86_64.NAMES[number] for number in HANDLERS}
    assert set(x86_64.NUMBERS) >= PASSED | ABSENT
    assert not (PASSED & ABSENT or PASSED & modelled or ABSENT & modelled)


@pytest.mark.slow
def test_nothing_of_the_host_leaks_into_a_run(new_cluster):
    first, again, other = new_cluster(1), new_cluster(1), new_cluster(2)
    assert first.run(0, "leaks") == again.run(0, "leaks") != other.run(0, "leaks")
    assert digest(first) == digest(again) != digest(other)
    assert first_difference(first.directory, again.directory) == ""
    assert "n1" in first_difference(first.directory, other.directory)


@pytest.mark.slow
def test_warm_bytecode_cache_does_not_change_the_run(new_cluster, tmp_path):
    (tmp_path / "module.py").write_text("VALUE = 1")
    digests = []
    for _ in ("cold", "warm"):
        cluster = new_cluster()
        cluster.run(0, "execute", f"sys.path.append({str(tmp_path)!r})", "import module", "print(time.time_ns())")
        digests.append(digest(cluster))
        py_compile.compile(str(tmp_path / "module.py"))
    assert digests[0] == digests[1]


@pytest.mark.slow
def test_run_does_not_depend_on_the_step_size(new_cluster):
    whole, sliced = new_cluster(), new_cluster()
    for cluster, steps in ((whole, 1), (sliced, 400)):
        cluster.start_server(0)
        talk = "for word in b'a', b'b': peer.send(word); assert peer.recv(1) == word; time.sleep(1)"
        cluster.start(1, "execute", "time.sleep(0.1)", "race()", "peer = socket.create_connection(('n1', PORT))", talk)
        for step in range(1, steps + 1):
            cluster.advance(
                (1003 * 10**9 - (steps - step) * 7_499_999 - cluster.now_ns) / 1e9, watched=["sent"] * (steps > 1)
            )
    assert sliced.events and sliced.exit_codes == {1: 0}
    assert digest(whole) == digest(sliced)


@pytest.mark.slow
def test_other_seeds_give_other_thread_interleavings(new_cluster):
    first = new_cluster(0).run(0, "race")
    assert any(new_cluster(seed).run(0, "race") != first for seed in (1, 2))


@pytest.mark.slow
def test_virtual_time_advances_through_long_sleeps_and_clock_polling(cluster):
    cluster.run(0, "execute", "time.sleep(3600)", "end = time.time() + 0.05", "while time.time() < end: pass")
    assert cluster.now_ns / 1e9 - 1000 == pytest.approx(3600, abs=1)


@pytest.fixture
def talking(cluster):
    """n2 asks n1 once a second, and has had its first answer."""
    cluster.start_server(0)
    cluster.advance(0.1)
    cluster.start_client(1, "a", "b", "c")
    cluster.advance(0.5)
    assert cluster.lines(0) == ["from ::ffff:10.77.0.2", "a"]
    return cluster


def test_tcp_retransmits_after_a_partition(talking):
    cut(talking, (1, 0))
    talking.advance(3)
    assert talking.simulation.network.remove_links(0)["dropped"] > 1
    assert talking.finish(1) == ["a 0", "b 4", "c 5"]


@pytest.mark.slow
def test_a_connect_hangs_during_a_partition_and_fails_late(cluster):
    cut(cluster, (1, 0))
    assert value(cluster, "errno.errorcode.get(error_of(socket.socket().connect, (N1, PORT))),", 1) == ("ETIMEDOUT",)
    assert cluster.now_ns / 1e9 - 1000 == pytest.approx(127, abs=1)


def test_a_killed_node_closes_its_connections(talking):
    talking.simulation.kill(0)
    assert talking.finish(1)[1:] == ["closed 1", "EPIPE"]


def test_a_node_without_power_is_silent_until_it_is_back(talking):
    talking.simulation.cut_power(0, "lost", "")
    talking.advance(20)
    assert talking.lines(1) == ["a 0"]
    talking.start_server(0)
    assert talking.finish(1) == ["a 0", "ECONNRESET"]


@pytest.mark.parametrize(
    ("fault", "answers"), [("hold", ["b 5", "c 6"]), ("starve", ["b 5", "c 6"]), ("reset", ["ECONNRESET"])]
)
@pytest.mark.slow
def test_faults_on_one_connection_or_thread_take_effect(talking, fault, answers):
    assert "n1" in talking.simulation.inject(7, fault, [0], {}, 1)
    talking.advance(4.4)
    talking.simulation.undo(7)
    assert talking.finish(1)[1:] == answers


def withhold(cluster, senders):
    cluster.simulation.inject(7, "withhold", [0], {"window_ns": 10**8, "senders": senders, "spread_ns": 0}, 1)


def test_withheld_message_arrives_at_its_release_even_if_the_link_is_cut_by_then(talking):
    withhold(talking, "wait")
    talking.advance(2)
    cut(talking, (1, 0))
    assert "b" not in talking.lines(0)
    assert talking.simulation.undo(7) == {"n1": {"connections": 1}}
    talking.advance(0.1)
    assert talking.lines(0)[-1] == "b"


def test_withheld_message_arrives_after_its_sender_has_lost_the_connection(talking):
    withhold(talking, "reset")
    assert talking.finish(1) == ["a 0", "ECONNRESET"]
    assert "b" not in talking.lines(0)
    talking.simulation.undo(7)
    talking.advance(0.1)
    assert "b" in talking.lines(0)


def test_silenced_connection_ends_when_tcp_gives_up(talking):
    withhold(talking, "silence")
    talking.advance(900)
    assert talking.lines(1) == ["a 0"]
    talking.advance(30)
    assert talking.lines(1)[1] == "ETIMEDOUT"


def test_silenced_connection_works_again_as_soon_as_the_fault_ends(talking):
    withhold(talking, "silence")
    talking.advance(100)
    talking.simulation.undo(7)
    talking.advance(0.1)
    assert talking.lines(1)[1].startswith("b ")


@pytest.mark.slow
@pytest.mark.parametrize(("idle_s", "lines"), [(30, ["ETIMEDOUT", "b'new'"]), (7200, [])])
def test_chosen_keepalive_soon_ends_a_silenced_connection_while_new_ones_work(cluster, idle_s, lines):
    accept = "server = socket.create_server(('', PORT))", "old, _ = server.accept()"
    keepalive = [f"old.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, {idle_s})"]
    keepalive.append("old.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)")
    report = "print(errno.errorcode[error_of(old.recv, 1)])", "print(server.accept()[0].recv(3))"
    cluster.start(0, "execute", *accept, *keepalive, *report)
    cluster.advance(0.1)
    withhold(cluster, "silence")
    send_old = "old = socket.create_connection((N1, PORT))", "old.send(b'old')", "time.sleep(1)"
    cluster.start(1, "execute", *send_old, "socket.create_connection((N1, PORT)).send(b'new')", "time.sleep(60)")
    cluster.advance(8)
    assert cluster.lines(0) == lines


def test_withholding_spares_the_other_direction_and_reports_that_it_had_no_effect(talking):
    talking.simulation.inject(7, "withhold", [1], {"window_ns": 10**8, "senders": "wait", "spread_ns": 0}, 1)
    assert talking.simulation.undo(7) == {"n2": {"connections": 0}}
    talking.simulation.inject(8, "withhold", [1], {"window_ns": 10**8, "senders": "wait", "spread_ns": 0}, 1)
    talking.advance(2)
    assert (talking.lines(0)[-1], talking.lines(1)) == ("b", ["a 0"])


@pytest.mark.slow
@pytest.mark.parametrize(("after_bytes", "received"), [(2, ["ab"]), (3, ["abc"]), (4, ["abc", "d"])])
def test_severed_connection_delivers_exactly_its_bytes_and_resets_the_sender(cluster, after_bytes, received):
    cluster.start_server(0)
    cluster.advance(0.1)
    cluster.simulation.inject(7, "sever", [0], {"after_bytes": after_bytes, "then": "end"}, 1)
    cluster.simulation.inject(8, "sever", [0], {"after_bytes": 5, "then": "end"}, 1)
    cluster.start_client(1, "abc", "def")
    assert cluster.finish(1)[-1] == "ECONNRESET"
    cluster.advance(0.1)
    assert cluster.lines(0)[1:] == received
    assert cluster.simulation.undo(7) == {"n1": {"severed": 1}}
    assert cluster.simulation.undo(8) == {"n1": {"severed": 0}}


@pytest.mark.slow
@pytest.mark.parametrize(("then", "is_served"), [("end", True), ("silence", False)])
def test_receiver_keeps_waiting_on_a_silently_severed_connection(talking, then, is_served):
    talking.simulation.inject(7, "sever", [0], {"after_bytes": 0, "then": then}, 1)
    assert talking.finish(1) == ["a 0", "ECONNRESET"]
    talking.start_client(1, "next")
    talking.advance(5)
    assert ("next" in talking.lines(0)) == is_served


@pytest.mark.slow
def test_a_jump_moves_only_the_wall_clock_of_its_node_and_drift_moves_both(cluster):
    clocks = "time.sleep(10) or (round(time.time() - 1767225600), round(time.monotonic() - 1000))"
    cluster.simulation.inject(0, "clock_jump", [0], {"offset_ns": -5 * 10**9}, 0)
    cluster.simulation.inject(1, "clock_drift", [0], {"rate": 2.0}, 0)
    assert value(cluster, clocks) == (5, 10)
    assert value(cluster, clocks, node=1) == (15, 15)


@pytest.mark.slow
@pytest.mark.parametrize("unsynced", ["lost", "kept"])
def test_power_cut_discards_unsynced_writes(cluster, unsynced):
    cluster.start(0, "write_then_wait")
    cluster.advance(1)
    cluster.simulation.cut_power(0, unsynced, "")
    files, elsewhere = map(ast.literal_eval, cluster.run(0, "show_files"))
    lost = dict.fromkeys(("truncated", "renamed", "mapped", "overwritten"), "old")
    kept = {"truncated": "", "new name": "old", "mapped": "new", "overwritten": "new", "never synced": "old"}
    assert files == {"synced": "old", "with O_SYNC": "old", "flushed": "new"} | (lost if unsynced == "lost" else kept)
    assert elsewhere == ["/tmp/scratch"]


@pytest.mark.slow
def test_failed_sync_is_reported_once_per_descriptor_and_full_disk_rejects_writes(cluster):
    cluster.simulation.set_disk_condition(0, "sync_error", 1)
    opened = "[os.open('f', os.O_CREAT | os.O_RDWR) for _ in 'ab']"
    assert value(cluster, f"[os.write(fd, b'x') and error_of(os.fsync, fd) for fd in {opened} * 2]") == [5, 5, 0, 0]
    cluster.simulation.set_disk_condition(0, "sync_error", 1)
    assert (
        value(cluster, "os.write(fd := os.open('g', os.O_CREAT | os.O_RDWR), b'lost') and error_of(os.fsync, fd)") == 5
    )
    assert value(cluster, "open('g', 'rb').read()") == b"lost"  # from the page cache
    assert value(cluster, "os.truncate('g', 0)") is None
    cluster.simulation.set_disk_condition(0, "set_full", 1)
    assert value(cluster, "error_of(os.mkdir, 'd'), error_of(os.write, os.open('g', os.O_WRONLY), bytes(99))") == (
        28,
        28,
    )


@pytest.mark.slow
def test_node_is_suspended_at_a_watched_file_event_until_resumed(cluster):
    cluster.start(0, "execute", "open('a', 'w').close()", "os.rename('a', 'b')", "print('went on')")
    cluster.advance(1, lambda: cluster.events, watched=["renamed"])
    assert (cluster.events, cluster.lines(0)) == ([(0, "renamed")], [])
    assert cluster.finish(0) == ["went on"]


@pytest.mark.slow
def test_only_a_new_file_is_reported_as_created(cluster):
    cluster.start(0, "execute", "open('a', 'w').close()", "open('a', 'w').close()", "print('went on')")
    cluster.advance(1, lambda: cluster.events, watched=["created"])
    assert (cluster.events, cluster.lines(0)) == ([(0, "created")], [])
    cluster.advance(1, watched=["created"])
    assert (cluster.events, cluster.lines(0)) == ([(0, "created")], ["went on"])


@pytest.mark.slow
def test_a_node_changes_nothing_on_the_host_or_on_another_node(cluster, tmp_path):
    paths = [tmp_path / "precious", Path(__file__).with_name("written by a node"), Path("/usr/written by a node")]
    paths[0].write_text("mine")
    cluster.start(1, "execute", "open('secret', 'w').close()", "time.sleep(99)")
    value(cluster, f"[error_of(open, path, 'w') for path in {list(map(str, paths))}]")
    assert paths[0].read_text() == "mine" and not any(path.exists() for path in paths[1:])
    assert value(
        cluster, "os.listdir('../n2'), [pid for pid in range(2, os.getpid()) if not error_of(os.kill, pid, 0)]"
    ) == ([], [])


@pytest.mark.slow
def test_a_node_finds_its_own_address_by_name_and_by_interface(cluster):
    by_interface = "socket.inet_ntoa(fcntl.ioctl(socket.socket(), 0x8915, b'net0'.ljust(40, bytes(1)))[20:24])"
    assert value(cluster, f"socket.gethostbyname(socket.gethostname()), {by_interface}", 1) == (
        "10.77.0.2",
        "10.77.0.2",
    )


@pytest.mark.slow
def test_unsupported_syscall_fails_and_is_recorded(cluster):
    assert value(cluster, f"libc.syscall({x86_64.NUMBERS['io_uring_setup']}, 1, 0), ctypes.get_errno()") == (-1, 38)
    assert cluster.refused == ["io_uring_setup"]


@pytest.mark.slow
def test_refused_call_that_a_program_has_survived_does_not_explain_its_exit_after_a_restart(cluster):
    probe, needed = (f"libc.syscall({x86_64.NUMBERS[call]}, 0, 0)" for call in ("perf_event_open", "io_uring_setup"))
    cluster.run(0, "execute", probe, "for _ in range(400): time.sleep(0.001)")
    cluster.run(0, "execute", probe, needed)
    assert cluster.refused == ["io_uring_setup"]
    cluster.run(1, "execute", probe)
    assert cluster.refused == ["io_uring_setup", "perf_event_open"]


@pytest.mark.slow
def test_refused_call_explains_no_exit_that_follows_a_refused_connection(cluster):
    probe = f"libc.syscall({x86_64.NUMBERS['io_uring_setup']}, 0, 0)"
    connect = "assert socket.socket().connect_ex(('10.77.0.2', 5432))"
    cluster.run(0, "execute", probe, connect)
    assert cluster.refused == []
    cluster.run(1, "execute", connect, probe)
    assert cluster.refused == ["io_uring_setup"]


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["SOCK_STREAM", "SOCK_DGRAM"])
def test_refused_call_explains_no_exit_of_a_node_that_has_served_since(cluster, kind):
    probe = f"libc.syscall({x86_64.NUMBERS['io_uring_setup']}, 0, 0)"
    bind = f"server = socket.socket(type=socket.{kind}); server.bind(('10.77.0.1', 7000))"
    serve = "server.listen(); server.accept()" if kind == "SOCK_STREAM" else "server.recv(9)"
    cluster.start(0, "execute", probe, bind, serve)
    cluster.advance(1)
    cluster.run(1, "execute", f"s = socket.socket(type=socket.{kind}); s.connect(('10.77.0.1', 7000)); s.send(b'x')")
    cluster.advance(1)
    assert not cluster.simulation.listening(0)
    assert cluster.refused == []


@pytest.mark.slow
def test_program_that_was_killed_soon_after_a_refused_call_has_survived_it(cluster):
    probe = f"libc.syscall({x86_64.NUMBERS['perf_event_open']}, 0, 0)"
    cluster.start(0, "execute", probe, "time.sleep(60)")
    cluster.advance(1)
    cluster.simulation.kill(0)
    cluster.run(0, "execute", probe)
    assert cluster.refused == []


@pytest.mark.slow
@pytest.mark.nightly_except("spins")
@pytest.mark.parametrize("step", [0, 1], ids=["spins", "computes"])
def test_endless_loop_without_syscalls_ends_the_run_and_names_the_node(cluster, step):
    with pytest.raises(CannotRun, match=r"of n2 .* system call.* torture run"):
        cluster.run(1, "execute", "count = 0", f"while True: count += {step}")


@pytest.mark.slow
def test_lock_that_yields_before_sleeping_is_not_delayed(cluster):
    timed = "began = time.monotonic(); [os.sched_yield() for _ in range(1000)]; print(time.monotonic() - began)"
    assert float(cluster.run(0, "execute", timed)[0]) < 0.02  # of virtual time


@pytest.mark.nightly
def test_spin_lock_lets_its_holder_run_deterministically(new_cluster):
    clusters = new_cluster(), new_cluster()
    for cluster in clusters:
        cluster.run(0, "spin")
    assert digest(clusters[0]) == digest(clusters[1])


@pytest.mark.nightly
def test_examining_a_thread_for_a_spin_does_not_move_the_end_of_its_time_slice(cluster):
    """Real time decides whether a thread is examined. A JVM that loads classes computes and reads the clock like this."""
    began_s = time.process_time()
    sum(range(5_000_000))
    work_per_second = int(5_000_000 / (time.process_time() - began_s))
    brief = cluster.run(0, "compute_between_clock_readings", "0")
    examined = cluster.run(1, "compute_between_clock_readings", str(int(1.3 * work_per_second)))
    assert examined == brief != ["[]"]


def test_replay_divergence_after_a_busy_loop_names_the_spinning_thread(tmp_path):
    for name, checksum in (("first", 1), ("second", 2)):
        (tmp_path / name / call_log.FILE).parent.mkdir(parents=True)
        rows = [(0, 0, 77, call_log.SPIN, 5), (1, 0, 8, call_log.DATA, checksum)]
        (tmp_path / name / call_log.FILE).write_bytes(b"".join(call_log.ROW.pack(*row) for row in rows))
    assert "Thread 77" in first_difference(tmp_path / "first", tmp_path / "second")


@pytest.mark.slow
def test_node_that_is_killed_before_its_exec_adds_no_program(cluster):
    cluster.start_command(0, ("true",))
    cluster.simulation.kill(0)
    cluster.start_command(1, ("true",))
    cluster.finish(1)
    programs = cluster.simulation.finish("")["programs"]
    assert any(program.endswith("/true") for program in programs)
    assert not any("python" in program for program in programs)


def test_named_pipe_with_the_inode_number_of_the_terminal_is_a_pipe(cluster):
    script = (
        "for name in 1 2 3 4 5 6; do mkfifo $name; exec 3<>$name; echo $name >&3; read got <&3; echo got $got; done"
    )
    cluster.start_command(0, ("/bin/sh", "-c", script))
    assert cluster.finish(0) == [f"got {number}" for number in range(1, 7)]
