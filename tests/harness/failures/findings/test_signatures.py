"""Symptoms, causes, and the file of known findings."""

import random
import string

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from harness import UserError
from harness.failures.findings.crash_output import is_generic
from harness.failures.findings.known import Known, add_known, broad_entry_warnings, read_known
from harness.failures.findings.signature import Signature, Step, cause_of
from harness.failures.findings.symptoms import failures_in, is_same
from harness.record.results import Violation
from harness.text.masking import masked
from nemesis.plan import SECOND
from nemesis.plan.reproducer import Symptom
from nemesis.triggers.single_call import aimed
from tests.any_text import any_text
from tests.harness.failures.reproducing.bug_model import LOST, PANIC

ENTRY = Known("läuft", (PANIC,), (Step("kill", site="file:sync *.db"),))


def crash(directory, message, function):
    lines = [message, "", "goroutine 1 [running]:", "runtime.throw({0x1})", f"example.org/{function}(0xc01, {{0x2}})"]
    return symptom_in(directory, lines)


def symptom_in(directory, lines):
    message = lines[0]
    (directory / "logs").mkdir(exist_ok=True)
    (directory / "logs" / "n1.1.log").write_text("".join(f"  1.000 {line}\n" for line in lines))
    violations = [
        Violation("crash/panic", f"Panic: n1 printed `{message}` at 1.000 s. The fault `stall` hit", 1, agents=("n1",)),
        Violation("recovery/no-progress", "a consequence", 2),
    ]
    (failure,) = failures_in(violations, directory, 0)
    return failure.symptom


def test_crashes_differ_by_message_and_top_frame_but_not_by_numbers(tmp_path):
    first = crash(tmp_path, "panic: index 12 out of range", "db.(*Log).Get")
    assert (first.message, first.place) == ("index * out of range", "db.(*Log).Get")
    assert is_same(first, crash(tmp_path, "panic: index -7 out of range", "db.(*Log).Get"))
    assert not is_same(first, crash(tmp_path, "panic: index 12 out of range", "db.restore"))
    assert not is_same(first, crash(tmp_path, "panic: term 12 out of range", "db.(*Log).Get"))


def test_wrapped_java_exceptions_differ_by_their_root_cause(tmp_path):
    wrapper = ["java.lang.RuntimeException: cannot start", "\tat db.Main.main(Main.java:9)"]
    empty = [
        "Caused by: java.io.EOFException",
        "\tat java.base/java.io.In.read(In.java:1)",
        "\tat db.Log.open(Log.java:4)",
    ]
    gap = ["Caused by: java.io.IOException: gap at 17", "\tat db.Log.open(Log.java:8)"]
    first = symptom_in(tmp_path, [*wrapper, *empty])
    assert first.place == "db.Log.open"
    assert not is_same(first, symptom_in(tmp_path, [*wrapper, *gap]))
    assert is_same(first, symptom_in(tmp_path, [*wrapper, *empty, "WARN another trace", *gap]))


def divergence(first, second):
    events = tuple({"kind": "log", "time_ns": SECOND, "text": f"applied 7: {text}"} for text in (first, second))
    details = {"pattern": "entry", "key": "7"}
    return Violation("agreement/two-values", "", 9 * SECOND, anomaly="Divergence", events=events, details=details)


def test_one_command_with_two_results_differs_from_two_commands(tmp_path):
    (results,) = failures_in([divergence("cas a 1 2 ok", "cas a 1 2 ok unchanged")], tmp_path, 0)
    (commands,) = failures_in([divergence("cas a 1 2 ok", "cas b 1 2 ok")], tmp_path, 0)
    assert (results.symptom.place, commands.symptom.place) == ("end of entry", "entry")


@pytest.mark.parametrize(("second", "anomalies"), [(1, ["Divergence"]), (5, ["Stale read", "Divergence"])])
def test_stale_read_is_a_failure_of_its_own_unless_damage_began_with_it(tmp_path, second, anomalies):
    stale = Violation("linearizability/chain-order", "", second * SECOND, anomaly="Stale read")
    failures = failures_in([stale, replace(divergence("a", "b"), rule="agreement/states-differ")], tmp_path, 0)
    assert [failure.symptom.anomaly for failure in failures] == anomalies


@pytest.mark.parametrize(("second", "anomalies"), [(-5, ["Stale read", "Divergence"]), (5, ["Divergence"])])
def test_stale_read_follows_from_a_disagreement_whose_first_value_is_older(tmp_path, second, anomalies):
    stale = Violation("linearizability/chain-order", "", second * SECOND, anomaly="Stale read")
    failures = failures_in([stale, divergence("a", "b")], tmp_path, 0)
    assert [failure.symptom.anomaly for failure in failures] == anomalies


def test_wrong_data_comes_before_an_outage_that_began_earlier(tmp_path):
    failures = failures_in([Violation("recovery/no-progress", "", SECOND), divergence("a", "b")], tmp_path, 0)
    assert [failure.symptom.kind for failure in failures] == ["disagreement", "outage"]


def cause(text):
    return tuple(Step(word.partition("@")[0], site=word.partition("@")[2]) for word in text.split())


@pytest.mark.parametrize(
    ("symptom", "known", "seen", "explained"),
    [
        (LOST, "partition", "delay drop", True),
        (LOST, "partition", "partition clock_jump", False),
        (LOST, "pause", "partition", False),
        (LOST, "stall kill", "slow_sync kill", True),
        (LOST, "kill", "power", False),
        (LOST, "power", "kill", False),
        (LOST, "kill@log:compacting", "kill@log:compacting delay", True),
        (LOST, "kill@log:compacting", "kill@log:voting", False),
        (LOST, "stall@line:a.go:5 kill", "stall@line:a.go:9 kill", True),
        (PANIC, "sync_error kill", "io_error clock_jump power", True),
        (PANIC, "sync_error kill", "kill power", False),
        (PANIC, "kill", "", False),
        (PANIC, "kill", "partition", False),
        (PANIC, "partition", "", False),
        (PANIC, "sync_error kill", "sync_error", False),
        (PANIC, "slow_sync kill", "kill", True),
        (PANIC, "verify", "", True),
        (LOST, "clock_jump power", "clock_jump partition", False),
        (LOST, "sync_error kill@log:compacting", "sync_error kill@log:voting", True),
    ],
)
def test_signature_explains_only_failures_with_its_cause(symptom, known, seen, explained):
    assert Signature((symptom,), cause(known)).explains(symptom, cause(seen)) is explained


@pytest.mark.slow
@settings(max_examples=30)
@given(any_text())
def test_any_text_survives_the_known_file(tmp_path_factory, text):
    path = tmp_path_factory.mktemp("known") / "known.toml"
    entry = Known(text, (Symptom("r", "k", message=text),), (Step("action", text),), text)
    assert add_known(path, entry)
    assert not add_known(path, entry)
    assert read_known(path) == [entry]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_adding_keeps_comments_in_any_unicode_encoding(tmp_path, encoding):
    path = tmp_path / "known.toml"
    path.write_bytes("# für später\r\n".encode(encoding))
    add_known(path, ENTRY)
    assert read_known(path) == [ENTRY]
    assert path.read_text("utf-8").startswith("# für später")


@pytest.mark.parametrize(
    ("old", "new", "named"),
    [
        (b"cause =", b"Cause =", "Cause"),
        (b'"kill"', b'"kil"', "kil"),
        (b"]]", b"]", "line"),
        (b"\xc3\xa4", b"\xe4", "UTF-8"),
    ],
)
def test_mistake_in_the_known_file_is_named(tmp_path, old, new, named):
    path = tmp_path / "known.toml"
    add_known(path, ENTRY)
    path.write_bytes(path.read_bytes().replace(old, new))
    with pytest.raises(UserError, match=named):
        read_known(path)


def test_finding_is_not_ruled_out_if_its_unusual_fault_was_there():
    finding = Signature((LOST,), cause("clock_jump power partition"))
    assert finding.may_explain(LOST, cause("clock_jump partition disk_full"))
    assert not finding.may_explain(LOST, cause("power partition"))


@pytest.mark.parametrize(
    ("one", "other", "if_reliable", "if_rare"),
    [
        ("clock_jump partition", "partition", True, True),
        ("clock_jump kill", "sync_error kill", True, True),
        ("power", "partition", True, False),
        ("stall@line:a.go:5 kill", "stall@line:b.go:5 kill", True, False),
        ("stall@line:a.go:5 kill", "slow_sync kill@log:applied", False, False),
    ],
)
def test_causes_point_to_two_bugs_only_if_their_difference_matters(one, other, if_reliable, if_rare):
    first, second = (Signature((LOST,), cause(text)) for text in (one, other))
    assert first.differs_from(second, are_reliable=True) is if_reliable
    assert second.differs_from(first, are_reliable=False) is if_rare


@pytest.mark.parametrize(("site", "differs"), [("rename db/snap/*.tmp -> db/snap/*", False), ("sync db/wal.*", True)])
def test_crashes_at_different_files_point_to_two_bugs(site, differs):
    first, second = (Signature((LOST,), (Step("power", site=f"file:{one}"),)) for one in (site, "write db/snap/*/x"))
    assert first.differs_from(second, are_reliable=True) is differs


@pytest.mark.slow
@given(st.uuids())
@example("0a1b2c3d-bfdf-4abc-aaaa-0123456789ab")
def test_any_uuid_is_masked_whole(uuid):
    assert masked(f"server {uuid} is gone") == "server * is gone"


def test_hexadecimal_number_without_a_digit_makes_no_new_symptom(tmp_path):
    def symptom(epoch):
        return crash(tmp_path, f"panic: a stale epoch, {epoch}, in the log", "load")

    assert is_same(symptom("9"), symptom("f"))
    assert is_same(symptom("1a"), symptom("ab"))
    assert not is_same(symptom("9"), symptom("bad"))
    assert symptom("9").message.startswith("a stale epoch")


@pytest.mark.parametrize(
    ("pattern", "message", "matches"),
    [
        ("leftover file *", "leftover file old snapshot", True),
        ("*not found*", "log not found", True),
        ("* not found", "the log of n1 not found", True),
        ("entry [12] is *?", "entry [7] is lost?", True),
        ("entry [12] is *?", "entry 1 is lost!", False),
        ("leftover file *", "missing file snapshot", False),
        ("log not found", "log not found again", False),
        ("leftover file snapshot.EUCySd", "leftover file snapshot.kQzvXb", True),
    ],
)
def test_star_in_a_known_message_stands_for_any_text(tmp_path, pattern, message, matches):
    entry = Known("name", (Symptom("crash/panic", "crash", message=pattern),), ())
    assert entry.signature.explains(crash(tmp_path, f"panic: {message}", "load"), ()) is matches


def test_star_is_no_wildcard_between_two_new_crashes(tmp_path):
    numbered = crash(tmp_path, "panic: bad record 17", "load")
    assert not Signature((numbered,), ()).explains(crash(tmp_path, "panic: bad record length", "load"), ())


def test_old_entry_with_only_a_generic_line_gets_a_warning():
    broad = Known("broad", (Symptom("crash/unprovoked", "crash", message="[ERROR] Aborting"),), ())
    (warning,) = broad_entry_warnings([ENTRY, broad])
    assert "broad" in warning


@pytest.mark.parametrize(
    ("line", "generic"),
    [
        ("exit status 2", True),
        ("Aborted (core dumped)", True),
        ("run.sh: line 3:    12 Aborted                 ./server --id 1", True),
        ("2031/01/02 10:00:00 main.go:17: fatal error, exiting", True),
        ("FATAL ERROR, EXITING", True),
        ("note: run with `RUST_BACKTRACE=1` environment variable to display a backtrace", True),
        ("FATAL CHECKSUM MISMATCH", False),
        ("fatal error: concurrent map writes", False),
        ("exiting: the log has a gap", False),
        ("ERROR java.io.EOFException", False),
    ],
)
def test_line_is_generic_if_it_only_says_that_the_program_stops(line, generic):
    assert is_generic(line) is generic


@pytest.mark.parametrize(
    ("template", "alphabet", "length"),
    [
        ("snapshot.{}", string.ascii_letters + string.digits, 6),
        ("wal_{}.log", string.ascii_letters + string.digits, 6),
        ("/tmp/tmp{}", string.ascii_lowercase + string.digits + "_", 8),
        ("hash {}", "abcdef", 8),
        ("token {}", string.ascii_letters, 20),
    ],
)
def test_almost_all_random_names_are_masked(template, alphabet, length):
    draw = random.Random(0)
    messages = [masked(template.format("".join(draw.choices(alphabet, k=length)))) for _ in range(300)]
    assert max(map(messages.count, set(messages))) >= 290


@pytest.mark.parametrize(
    "text",
    [
        "raft.ErrCompacted java.io.IOError db.GetLog putConn RWMutex",
        "syscall.ENOSPC EBADMSG errno 28 signal 11 (os error 5)",
        "state.rocksdb log.sqlite wal.checkpoint tmp_snapshot fdatasync",
        "crc32 sha256 int64 utf8",
    ],
)
def test_words_that_tell_bugs_apart_are_not_masked(text):
    assert masked(text) == text


@pytest.mark.parametrize("address", ["10.0.0.2:7000", "fe80::abc:1", "0a:1b:cc:dd:ee:ff", "0xc000abcdef"])
def test_address_is_masked_whole(address):
    assert masked(f"peer {address} is gone") == "peer * is gone"


def test_keys_of_the_workloads_are_masked_alike():
    keys = [f"{letter}{number}" for letter in "iktrvx" for number in (*range(70), 256, 509, 512)]
    assert {masked(f"slow ballot for {key}") for key in keys} == {"slow ballot for *"}


@pytest.mark.parametrize("stored", ["| KeyError: *", "cannot convert to i64"])
def test_symptom_of_an_earlier_release_still_matches(stored):
    today = masked(stored.removeprefix("| "))
    assert is_same(Symptom("crash/exit", "crash", message=stored), Symptom("crash/exit", "crash", message=today))


def test_errors_of_single_calls_at_different_steps_are_different_findings():
    def finding(step, way, symptom=LOST):
        return Signature((symptom,), cause_of([aimed(f"file:{step}", way)]))

    def are_same(one, other):
        is_explained = one.explains(other.symptoms[0], other.cause)
        assert is_explained != one.differs_from(other, are_reliable=True)
        return is_explained

    ignored_write = finding("write log", "eio-once")
    assert are_same(ignored_write, finding("write log", "enospc-once"))
    assert not are_same(ignored_write, finding("sync log", "eio-once"))
    assert are_same(ignored_write, finding("sync log", "eio-onward"))
    assert are_same(finding("write log", "eio-once", PANIC), finding("sync log", "eio-once", PANIC))
    assert are_same(Signature((LOST,), (Step("io_error"),)), ignored_write)
