"""The walk and its roots, on made-up observations."""

import json
from types import SimpleNamespace

from harness.checkers.recording import InjectedFault, Op
from harness.failures.explaining.clues import CERTAIN, DIRECT, POSSIBLE, STRONG, WEAK, Clue, Clues, State
from harness.failures.explaining.counters import add_forgotten_counter
from harness.failures.explaining.crashes import add_crash
from harness.failures.explaining.differences import describe_differences, differences_in
from harness.failures.explaining.digests import Digests, digests_until
from harness.failures.explaining.evidence import Evidence
from harness.failures.explaining.faults import suspects
from harness.failures.explaining.holdups import add_holdup
from harness.failures.explaining.leftovers import add_leftovers
from harness.failures.explaining.links import examine_links
from harness.failures.explaining.proof import add_triggers
from harness.failures.explaining.replacements import add_outdated_replacement, add_unsynced_replacement
from harness.failures.explaining.restarts import add_restarts
from harness.failures.explaining.scene import Scene
from harness.failures.explaining.selection import SHOWN_WEIGHT, select
from harness.failures.explaining.subject import Subject
from harness.failures.explaining.trail import follow_values
from harness.failures.explaining.undone_changes import add_undone_change
from harness.failures.explaining.walk import walk
from harness.record.explanation import Event
from harness.record.log_lines import LogLine
from harness.record.observations import Copy, CopyChange, FileCall, FileUndone, Lifecycle, Message
from harness.record.results import Violation
from harness.record.rows import FaultEvent

MS = 1_000_000
NODES = ("n1", "n2", "n3")


def message(ms, sender, receiver, took_ms=1, connection=0, **fields):
    data = json.dumps(fields).encode()
    sent_ns = int(ms * MS)
    arrived_ns = sent_ns + int(took_ms * MS)
    return Message(receiver, connection, len(data), data, (), data, arrived_ns, time_ns=sent_ns, node=sender)


def on_disk(ms, kind, *arguments, **fields):
    return kind(*arguments, time_ns=ms * MS, node="n1", **fields)


def op(f, node, start_ms, value=None, result=None, key="r1"):
    return Op(f, key, value, result, "ok", node, start_ms * MS, (start_ms + 5) * MS, None, 1, start_ms)


def scene_of(observations, logs=(), history=(), faults=(), **fields):
    ordered = sorted(observations, key=lambda one: one.time_ns)
    for number, observation in enumerate(ordered, 1):
        observation.number = number
    run = SimpleNamespace(nodes=NODES, logs=list(logs), history=list(history), faults=list(faults), grep=lambda _: [])
    usual = {"until_ns": 10_000 * MS, "since_ns": 0, "healthy_ns": 0, "nodes": [], "proof": [], "operations": []}
    usual |= {"values": {}, "writes": {}, "older_value": None, "answer": None, "differences": [], "endangered": ()}
    usual |= {"log_events": ("elected",), "is_crash": False, "is_outage": False, "has_only_digests": False}
    usual |= {"blamed": [], "blamed_values": {}, "suspected_fault": None}
    subject = SimpleNamespace(run=run, **usual | fields)
    return Scene(subject, Evidence(ordered, until_ns=subject.until_ns))


def shown(clues):
    return [(clue.event.node, clue.event.text) for clue in select(clues, 15, 30).shown]


def heartbeats(sender, receiver, from_ms=0, until_ms=10_000):
    return [message(ms, sender, receiver, type="beat", round=ms) for ms in range(from_ms + 50, until_ms, 100)]


def test_file_is_followed_through_a_rename_and_other_files_are_left_out():
    read = on_disk(900, FileCall, "read", "b", size=10, asked=20, file_size=10)
    scene = scene_of(
        [
            on_disk(100, FileCall, "write", "a", offset=10, size=5, asked=5, file_size=10),
            on_disk(200, FileCall, "rename", "a", "b"),
            on_disk(300, FileCall, "write", "a", size=7, asked=7),
            on_disk(800, FileUndone, "power", "b", "b", 15, 10, ((10, 5),)),
            read,
        ]
    )
    assert [text for _, text in shown(walk(scene, Clues([scene.clue(CERTAIN, read)])))] == [
        "appended 5 bytes to a at offset 10",
        "renamed a to b, with 5 bytes of it not synced",
        "the power cut undid the unsynced data at offsets 10 to 14 of b, and shortened the file from 15 to 10 bytes",
        "read 10 bytes of b at offset 0",
    ]


def test_logged_change_brings_the_exchange_that_caused_it_but_no_routine_traffic():
    exchange = [message(510, "n1", "n2", type="ask", last=3), message(511, "n2", "n1", type="grant")]
    other = [message(7010, "n3", "n2", type="hello")]
    logs = [LogLine(512 * MS, "n1", "elected in round 4"), LogLine(7011 * MS, "n2", "greeted")]
    scene = scene_of([*exchange, *other, *heartbeats("n1", "n2")], logs)
    assert shown(walk(scene, Clues(states=[State(CERTAIN, "n1", 9000 * MS)]))) == [
        ("n1", "sent to n2: `{type:ask, last:3}`"),
        ("n2", "sent to n1: `{type:grant}`"),
        ("n1", "logged `elected in round 4`"),
    ]


def test_reply_that_is_older_than_the_read_is_found_by_its_identifier():
    read = op("read", "n1", 1000, result="v0001")
    observations = [
        message(900, "n1", "n2", type="index", id="abc/17"),
        message(901, "n2", "n1", took_ms=102, type="answer", id="abc/17"),
        message(902, "n2", "n1", took_ms=101.5, type="beat"),
        message(1003.6, "n1", "clients", ok="v0001"),
    ]
    scene = scene_of(observations, answer=read)
    clues = Clues()
    add_triggers(scene, clues)
    assert "n2 had sent before the read began" in clues.summary[0]
    assert [text.partition(": ")[2] for _, text in shown(clues.lines)] == [
        "`{type:index, id:abc/17}`",
        "`{type:answer, id:abc/17}`",
    ]


def test_reply_is_found_by_a_counter_if_such_operations_always_wait_for_its_kind():
    def chain(earlier_reads):
        history = [op("read", "n1", 100 * number) for number in range(1, earlier_reads + 1)]
        observations = [message(1003.6, "n1", "clients", ok="v0001")]
        for number, read in enumerate(history, 1):
            observations.append(message(read.start_ns / MS, "n1", "n2", type="query", boot=77, query=number))
            observations.append(message(read.start_ns / MS + 1, "n2", "n1", type="index", boot=77, query=number))
        observations += [
            message(900, "n1", "n2", type="query", boot=77, query=9),
            message(901, "n2", "n1", took_ms=102, type="index", boot=77, query=9),
            message(902, "n2", "n1", took_ms=101.5, type="beat"),
        ]
        clues = Clues()
        add_triggers(scene_of(observations, history=history, answer=op("read", "n1", 1000, result="v0001")), clues)
        return [text.partition(": ")[2] for _, text in shown(clues.lines)]

    assert chain(earlier_reads=6) == ["`{type:query, boot:77, query:9}`", "`{type:index, boot:77, query:9}`"]
    assert chain(earlier_reads=0)[-1] == "`{type:beat}`"


def test_wrong_answer_is_the_stale_read_and_not_a_later_one_that_proves_it():
    def answer(*results):
        writes = {"v1": op("write", "n1", 100, "v1"), "v2": op("write", "n1", 200, "v2")}
        reads = [op("read", NODES[place], 300 + 100 * place, result=result) for place, result in enumerate(results)]
        subject = Subject(Violation("linearizability/stale-value", ""), None, None, None, None)
        vars(subject).update(writes=writes, operations=[*writes.values(), *reads])
        return reads.index(subject.answer)

    assert answer("v1", "v2") == 0
    assert answer("v2", "v1") == 1


def test_error_that_names_an_offset_shows_the_write_of_those_bytes():
    proof = [{"kind": "log", "node": "n1", "time_ns": 901 * MS, "text": "wal-7 is corrupt at offset 25"}]
    writes = [
        on_disk(100 + offset, FileCall, "write", "wal-7", offset=offset, size=20, asked=20, file_size=offset)
        for offset in (0, 20, 40)
    ]
    restart = [on_disk(800, Lifecycle, "end"), on_disk(899, Lifecycle, "start")]
    reads = [
        on_disk(900, FileCall, "read", "wal-7", size=60, asked=100, file_size=60),
        on_disk(900, FileCall, "read", "wal-7", offset=60, asked=100, file_size=60),
    ]
    clues = Clues()
    add_crash(scene_of([*writes, *restart, *reads], proof=proof, nodes=["n1"], is_crash=True), clues)
    direct = [clue.event.text for clue in clues.lines if clue.weight >= DIRECT and clue.event.lane == "disk"]
    assert direct == ["appended 20 bytes to wal-7 at offset 20"]


def test_late_replies_are_not_called_missing_at_a_node_that_asks_for_none():
    asking = [message(ms, "n2", "n1", type="ask") for ms in range(50, 10_000, 100)]
    replies = [message(ms + 20, "n1", "n2", type="result") for ms in range(50, 10_000, 100)]
    clues = Clues()
    examine_links(scene_of([*asking, *replies], nodes=["n3"]), 10_000 * MS, clues)
    assert [clue.event.text for clue in clues.lines if clue.event.node == "n1"] == []


def test_node_that_stays_behind_shows_what_it_is_no_longer_sent():
    def lines(until_ms):
        acks = [message(one.arrived_ns / MS, "n2", "n1", type="ack") for one in heartbeats("n1", "n2")]
        scene = scene_of([*heartbeats("n1", "n2"), *acks, *heartbeats("n1", "n3", until_ms=until_ms)], nodes=["n3"])
        clues = Clues()
        examine_links(scene, 10_000 * MS, clues)
        return [clue.event.text for clue in clues.lines if clue.event.is_key]

    assert lines(until_ms=4000) == [
        "keeps sending this kind of message to n2, but has sent none to n3 since 3.950 s: `{type:beat, round:9950}`"
    ]
    assert lines(until_ms=10_000) == []


def test_diverged_replicas_are_described_by_key_value_and_first_missing_write():
    writes = {value: op("write", "n1", ms, value) for value, ms in (("v1", 100), ("v2", 200), ("v3", 300))}
    reads = [op("read", node, 900, result=value) for node, value in zip(NODES, ("v3", "v3", "v1"), strict=True)]
    equal = [op("read", node, 950, key="r2") for node in NODES]
    differences = differences_in([*writes.values(), *reads, *equal], writes, 1000 * MS)
    assert describe_differences(differences) == [
        "Reads differ for 1 key: r1 is v3 on n1 and n2, but v1 on n3.",
        "The oldest write that a node does not reflect is v2 to r1, requested at 0.200 s.",
    ]


def test_reads_with_a_write_between_them_are_no_difference():
    write = op("write", "n1", 200, "v2")
    history = [op("read", "n1", 100, result="v1"), write, op("read", "n2", 300, result="v2")]
    assert differences_in(history, {"v2": write}, 1000 * MS) == []


def test_value_that_a_later_write_has_replaced_is_not_called_lost():
    def trail(*later, answer=None):
        first = op("write", "n1", 100, "v0001")
        observations = [
            on_disk(101, FileCall, "write", "db", size=5, asked=5),
            on_disk(101, CopyChange, "v0001", Copy.SYNCED, "db", 1),
            on_disk(301, FileCall, "write", "db", size=5, asked=5),
            on_disk(301, CopyChange, "v0001", Copy.ABSENT, "db", 3),
        ]
        writes = {one.value: one for one in (first, *later)}
        clues = Clues()
        follow_values(scene_of(observations, values={"v0001": first}, writes=writes, answer=answer), clues)
        return " ".join([*clues.summary, *(clue.event.text for clue in clues.lines)])

    replaced = trail(op("write", "n1", 300, "v0002"))
    assert "may rightly have replaced it" in replaced
    assert "overwrote" not in replaced
    assert "not found on any disk" not in replaced
    assert "overwrote v0001 in db" in trail()
    assert "A concurrent request" in trail(op("write", "n1", 99, "v0002"))
    assert "rightly" not in trail(op("write", "n1", 300, "v0002"), answer=op("read", "n1", 400))


def test_fault_counts_by_what_it_has_acted_on_not_by_its_age():
    delay = InjectedFault("delay", ("n2",), 100 * MS, 300 * MS, 0)
    pause = InjectedFault("pause", ("n1",), 9000 * MS, 9020 * MS, 1)
    late = message(200, "n1", "n2", took_ms=9500, type="old")
    scene = scene_of([late], faults=[delay, pause])
    weighted = suspects(scene.subject, [scene.clue(DIRECT, late)], [State(CERTAIN, "n1", 9900 * MS)])
    assert [one.fault for one in weighted if one.weight >= SHOWN_WEIGHT] == [delay]


def test_same_event_is_folded_and_the_rest_is_kept_for_the_report():
    same = [Clue(STRONG, Event(number * MS, node, "wrote v1")) for number, node in enumerate(NODES)]
    repeated = [Clue(STRONG, Event((100 + number) * MS, "n1", "retried")) for number in range(3)]
    others = [Clue(POSSIBLE, Event(500 * MS, "n2", "slept")), Clue(WEAK, Event(600 * MS, "n2", "woke"))]
    selection = select([*same, *repeated, *others], usual=2, most=30)
    assert [clue.event.text for clue in selection.shown] == [
        "wrote v1 (also n2 and n3, by 0.002 s)",
        "retried (one of 3 like it, from 0.100 s to 0.102 s)",
    ]
    assert [clue.event.text for clue in selection.more] == ["slept", "woke"]


def test_direct_dependences_are_shown_beyond_the_usual_length():
    clues = [Clue(DIRECT, Event(number * 1000 * MS, "", f"fault {number}", "fault")) for number in range(5)]
    assert len(select(clues, usual=2, most=30).shown) == 5


def leftovers_after(*between, target="db"):
    observations = [
        on_disk(50, FileCall, "write", "db", size=9, asked=9),
        on_disk(100, FileCall, "create", "db.tmp"),
        on_disk(110, FileCall, "write", "db.tmp", size=9, asked=9),
        on_disk(200, Lifecycle, "end"),
        on_disk(300, Lifecycle, "start"),
        *between,
        on_disk(500, FileCall, "write", "db.tmp", size=4, asked=4, file_size=9),
        on_disk(600, FileCall, "rename", "db.tmp", target),
    ]
    clues = Clues()
    add_leftovers(scene_of(observations), clues)
    return [clue.event.time_ns // MS for clue in clues.lines]


def test_reused_leftover_is_shown_but_no_emptied_file_or_rotated_log():
    assert sorted(leftovers_after()) == [110, 200, 500, 600]
    assert not leftovers_after(on_disk(400, FileCall, "truncate", "db.tmp", file_size=9))
    assert not leftovers_after(on_disk(400, FileCall, "remove", "db.tmp"))
    assert not leftovers_after(target="db.1")


def forgotten(terms_before, term_after, restarts=True, faults=()):
    """n1 sends 60 messages for each term before its restart, and 60 afterwards. Its request numbers begin again."""
    terms = [term for term in terms_before for _ in range(60)]
    observations = [message(1 + number, "n1", "n2", term=term, request=number) for number, term in enumerate(terms)]
    observations += [message(1000 + number, "n1", "n2", term=term_after, request=number) for number in range(60)]
    observations.append(message(900, "n2", "n1", term=max(terms), request=1))
    if restarts:
        observations += [on_disk(950, Lifecycle, "end"), on_disk(960, Lifecycle, "start")]
    clues = Clues()
    history = [op("write", "n1", number) for number in range(100)]
    add_forgotten_counter(scene_of(observations, history=history, faults=faults), clues)
    return clues


def test_term_that_a_restart_sets_back_is_shown():
    clues = forgotten([3, 4], 1)
    assert "`term`" in clues.summary[0]
    assert sorted(clue.event.time_ns // MS for clue in clues.lines) == [120, 950, 1000]


def test_no_counter_is_shown_that_survives_the_restart_or_also_falls_without_one():
    assert not forgotten([3, 4], 4).lines
    assert not forgotten([4, 3], 1).lines
    assert not forgotten([3, 4], 1, restarts=False).lines
    assert not forgotten([3, 4], 1, faults=[InjectedFault("wipe", ("n1",), 950 * MS, 960 * MS, 0)]).lines


def test_undone_delete_is_found_by_its_key():
    def times_shown(record):
        read = op("read", "n1", 900, result="v0001")
        write = on_disk(102, FileCall, "write", "log", offset=10, size=8, asked=8, file_size=10, content=record)
        power_cut = on_disk(800, FileUndone, "power", "log", "log", 26, 10, ((10, 16),))  # with the next write
        clues = Clues()
        add_undone_change(scene_of([write, power_cut], history=[op("delete", "n1", 100), read], answer=read), clues)
        return sorted(clue.event.time_ns // MS for clue in clues.lines)

    assert times_shown(b"del r1;") == [102, 105, 800]
    assert not times_shown(b"del r12;")


def test_uuids_give_way_to_the_other_fields():
    servers = {name: f"{name * 8}-5aa2-48f8-bd7f-69b6e7603774" for name in "abcde"}
    reply = message(1, "n1", "n2", method="join_reply", params=[servers | {"success": False}])
    quote = scene_of([reply]).payloads.quoted(reply)
    assert "success:false" in quote
    assert "bbbb" in quote


def compared(time_ms, kind="verify", **by_node):
    evidence = {"digests": by_node}
    return FaultEvent(time_ms * MS, "note", -1, kind, NODES, {"digests": evidence} if kind == "verify" else evidence)


def test_digests_last_agreed_when_the_odd_node_was_compared():
    rows = [compared(1100, n1="a", n2="a", n3="a"), compared(1200, n2="b", n3="b")]
    rows.append(compared(1300, "digests", n1="x", n2="c", n3="c"))
    assert digests_until(rows, 1000 * MS, 300 * MS) == (("n1",), 100 * MS)


def test_both_sides_of_a_tie_are_odd():
    assert digests_until([compared(100, n1="a", n3="b")], 0, 100 * MS) == (("n1", "n3"), 0)


def restarted(digests):
    observations = [Lifecycle("start", time_ns=0, node=node) for node in NODES]
    observations += [
        on_disk(1900, FileCall, "write", "db", size=4, asked=4),
        on_disk(1990, FileCall, "write", "db", offset=4, size=6, asked=6, file_size=4),
        on_disk(2000, Lifecycle, "end"),
        on_disk(2100, Lifecycle, "start"),
    ]
    logs = [LogLine(MS, node, "listening on port 70") for node in NODES]
    logs += [LogLine(1950 * MS, "n1", "pruning up to 28"), LogLine(2101 * MS, "n1", "listening on port 70")]
    logs.append(LogLine(2102 * MS, "n1", "resuming at 28"))
    clues = Clues()
    add_restarts(scene_of(observations, logs, digests=digests), clues)
    return clues


def test_divergence_shows_what_a_restart_has_interrupted_and_what_only_that_start_has_logged():
    clues = restarted(Digests(("n1",), 1000 * MS))
    assert [text for _, text in shown(clues.lines)] == [
        "logged `pruning up to 28`",
        "appended 6 bytes to db at offset 4, its last operation on that file before it went down",
        "exited with code 0",
        "started again",
        "logged `resuming at 28`",
    ]
    assert "n2 and n3 had none" in clues.summary[0]


def test_restart_is_no_cause_on_another_node_or_if_the_digests_have_agreed_since():
    assert restarted(Digests(("n2",), 1000 * MS)) == Clues()
    assert restarted(Digests(("n1",), 3000 * MS)) == Clues()


def test_action_counts_in_a_divergence_until_the_digests_have_agreed():
    actions = [InjectedFault("action", ("n2",), ms * MS, (ms + 10) * MS, 0, action="shrink") for ms in (500, 1500)]
    digests = Digests(("n1",), 1000 * MS)
    scene = scene_of([], faults=actions, since_ns=9000 * MS, has_only_digests=True, digests=digests)
    weighted = suspects(scene.subject, [], [State(DIRECT, "n1", 10_000 * MS)])
    assert [one.weight >= SHOWN_WEIGHT for one in weighted] == [False, True]


def replaced_twice(slow_created_ms, between=()):
    observations = [
        on_disk(slow_created_ms, FileCall, "create", "slow"),
        on_disk(200, FileCall, "create", "quick"),
        on_disk(300, FileCall, "rename", "quick", "db"),
        *between,
        on_disk(600, FileCall, "rename", "slow", "db"),
    ]
    clues = Clues()
    add_outdated_replacement(scene_of(observations), clues)
    return [text for _, text in shown(clues.lines)]


def test_file_that_was_begun_first_and_renamed_last_is_named():
    assert replaced_twice(100) == ["created slow", "renamed quick to db", "renamed slow to db"]


def test_replacements_in_order_or_by_a_recovery_are_no_race():
    assert not replaced_twice(400)
    assert not replaced_twice(100, [on_disk(400, Lifecycle, "end"), on_disk(500, Lifecycle, "start")])


def rewritten(content=b"v0001", renamed_ms=200, besides=()):
    path = "new" if renamed_ms > 100 else "block"
    observations = [
        on_disk(100, FileCall, "write", path, size=5, asked=5, content=content),
        on_disk(renamed_ms, FileCall, "rename", "new", "block"),
        on_disk(800, FileUndone, "power", "block", "block", 5, 0, ((0, 5),)),
        *besides,
    ]
    clues = Clues()
    add_unsynced_replacement(scene_of(observations, values={"v0001": op("write", "n1", 10, "v0001")}), clues)
    return [text for _, text in shown(clues.lines)]


def test_unsynced_rename_is_named_although_another_file_still_has_the_value():
    rename, power_cut = rewritten()
    assert rename == "renamed new to block, with 5 bytes of it not synced"
    assert power_cut.startswith("the power cut undid")


def test_unsynced_file_is_not_named_without_the_value_or_a_later_rename_or_if_the_trail_has_it():
    assert not rewritten(content=b"v0002")
    assert not rewritten(renamed_ms=50)
    assert not rewritten(besides=[on_disk(800, CopyChange, "v0001", Copy.ABSENT, "block", "power")])


def held_up(synced_ms=5000, elected_ms=3000, answered_ms=5300):
    sync = on_disk(2000, FileCall, "sync", "log", ended_ns=synced_ms * MS)
    slow_disk = InjectedFault("slow_sync", ("n1",), 1900 * MS, 2500 * MS, 0)
    scene = scene_of([sync], [LogLine(elected_ms * MS, "n2", "elected")], faults=[slow_disk])
    clues = Clues()
    add_holdup(scene, op("acquire", "n3", answered_ms), clues)
    (suspect,) = suspects(scene.subject, clues.lines, clues.absences)
    return shown(clues.lines), suspect.weight >= SHOWN_WEIGHT


def test_node_that_has_waited_through_an_election_is_shown_with_its_fault():
    assert held_up() == ([("n1", "synced log (done at 5.000 s)"), ("n2", "logged `elected`")], True)


def test_holdup_is_left_out_if_it_was_short_or_long_ago_or_nothing_has_happened_meanwhile():
    assert held_up(synced_ms=2100, elected_ms=2050, answered_ms=2200) == ([], False)
    assert held_up(answered_ms=9000) == ([], False)
    assert held_up(elected_ms=1000) == ([], False)


def retried(retry_id):
    observations = [
        message(100, "n2", "n1", type="index", id="abc/17"),
        message(110, "n3", "n1", took_ms=892, type="confirm", id="abc/17"),
        message(600, "n2", "n1", took_ms=401, type="index", id=retry_id),
        message(700, "n3", "n1", took_ms=302.1, type="vote"),
        message(1002.2, "n1", "clients", ok="v0001"),
    ]
    clues = Clues()
    add_triggers(scene_of(observations, answer=op("read", "n1", 1000, result="v0001")), clues)
    return [text for _, text in shown(clues.lines)]


def test_late_reply_is_shown_with_the_retry_that_it_seems_to_answer():
    first, reply, retry = retried("abc/17")
    assert first.endswith("`{type:index, id:abc/17}`")
    assert reply.endswith("`{type:confirm, id:abc/17}`")
    assert " again" in retry


def test_retry_with_a_new_identifier_is_not_tied_to_the_late_reply():
    assert not any("type:index" in text for text in retried("abc/18"))
