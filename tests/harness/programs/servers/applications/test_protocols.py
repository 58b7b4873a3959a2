"""A request has the same name however its bytes are split, and whatever values it carries."""

import hashlib
import uuid
from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.programs.servers.applications.protocols import UNREADABLE, RequestReader
from harness.programs.servers.applications.sql import statements_in
from harness.programs.servers.applications.subjects import Subjects
from harness.programs.servers.applications.tally import Tally
from harness.record.redaction.masking import Mask
from nemesis.triggers import event_of
from nemesis.triggers.request_steps import RequestStep

TRICKY = st.lists(st.sampled_from(["'", "\\", '"', ";", "--", "/*", "(", ")", "$$", " from leak ", "\r\n", "é"])).map(
    "".join
)


def redis(*words):
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


def postgres(kind, *fields):
    body = b"".join(field + b"\0" for field in fields)
    return kind + (len(body) + 4).to_bytes(4) + body


def redis_session(value):
    digest = hashlib.sha1(b"return 1").hexdigest()
    rest = redis(b"set", b"cart", value) + redis(b"EVAL", b"return 1", b"0") + redis(b"EVALSHA", digest.encode(), b"0")
    return redis(b"AUTH", value), rest, [("SET", "cart"), *2 * [(f"EVAL {digest[:6]}", "")]]


def postgres_session(value):
    execution = postgres(b"B", b"", b"s1", value) + postgres(b"E", b"") + postgres(b"S")
    rest = postgres(b"p", value) + postgres(b"Q", b"SET x = 1; begin")
    rest += postgres(b"P", b"s1", b'insert into "orders" values ($1)') + 2 * execution
    return postgres(b"", b"\0\3\0\0user", b"shop"), rest, [("BEGIN", ""), *2 * [("INSERT INTO", "orders")]]


def http_session(value):
    rest = b"Host: a\r\nContent-Length: %d\r\n\r\n%sGET /b HTTP/1.1\r\nHost: a\r\n\r\n" % (len(value), value)
    return b"POST /a?token=hidden HTTP/1.1\r\n", rest, [("POST", "/a"), ("GET", "/b")]


SESSIONS = st.sampled_from([redis_session, postgres_session, http_session])


@pytest.mark.slow
@given(SESSIONS, st.binary() | st.just(redis(b"GET", b"inner")), st.sets(st.integers(1, 200)))
def test_names_depend_neither_on_values_nor_on_splits(session, value, cuts):
    start, rest, expected = session(value)
    places = [0, *sorted(cut for cut in cuts if cut < len(rest)), len(rest)]
    pieces = [start, *(rest[begin:end] for begin, end in pairwise(places))]
    reader = RequestReader()
    assert [command for piece in pieces for command in reader.feed(piece)] == expected


@pytest.mark.slow
@given(SESSIONS, st.lists(st.binary(min_size=1) | st.sampled_from([b"*-1\r\n", b"$-9\r\n", b"*1\r\n", bytes(5)])))
def test_garbage_gives_only_printable_verbs(session, pieces):
    reader = RequestReader()
    commands = [command for piece in (session(b"")[0], *pieces) for command in reader.feed(piece)]
    assert all(command.verb.isprintable() for command in commands)


def test_only_the_data_of_a_tls_connection_is_a_request():
    reader = RequestReader()
    finished = b"\x14\x03\x03\0\1\1\x16\x03\x03\0\4done"
    pieces = (b"\0\0\0\x08\x04\xd2\x16\x2f", b"\x16\x03\x01\0\5hello", finished, b"\x17\x03\x03\0\4data")
    assert [reader.feed(piece) for piece in pieces] == [[], [], [], [UNREADABLE]]


@pytest.mark.slow
@given(TRICKY)
def test_no_part_of_a_literal_becomes_a_name(text):
    plain = text.replace("'", "''")
    escaped = text.replace("\\", "\\\\").replace("'", "\\'")
    for literal in (f"'{plain}'", f"E'{escaped}'", f"$tag${text}$tag$"):
        assert list(statements_in(f"select {literal} from orders")) == [("SELECT FROM", "orders")]


@pytest.mark.parametrize(
    ("sql", "name"),
    [
        ('/* a */ UPDATE "public"."stock" SET n = 1', ("UPDATE", "public.stock")),
        ("with next as (select id from a for update) delete from jobs", ("DELETE FROM", "jobs")),
        ("select extract(year from day) from orders", ("SELECT FROM", "orders")),
        ("SELECT pg_advisory_lock(7)", ("SELECT", "pg_advisory_lock")),
        ('SAVEPOINT "s1_x2"', ("SAVEPOINT", "")),
    ],
)
def test_statement_is_named_by_verb_and_table(sql, name):
    assert list(statements_in(sql)) == [name]


@pytest.mark.slow
@given(st.integers(0) | st.sampled_from(["Ann", "opensesame", "a@b.example", "xKfjQzLp", uuid.UUID(int=0xDEAD << 80)]))
def test_values_in_a_key_are_masked(value):
    subjects = Subjects(Mask({"opensesame": "TOKEN"}))
    subjects.note_arguments("ann")
    assert subjects.masked(f"cart:{value}:line_items") == "cart:?:line_items"


def test_ids_that_look_like_words_make_one_step():
    tally = Tally()
    for word in ("qwe", "rtz", "uio", "asd"):
        tally.count(0, RequestStep("buy", "(start)", f"GET {word}"), is_reaction=False)
    assert [(one.step.name, one.times) for one in tally.take()] == [("GET *", 4)]


@pytest.mark.parametrize(
    ("trigger", "fires"),
    [
        ("request:order: BEGIN -> SET lock:?", True),
        ("2nd role web before request:set lock:*", True),
        ("request:order: SET *", True),
        ("request:BEGIN -> SET lock:?", True),
        ("request:cancel: SET lock:?", False),
        ("request:BEGIN", False),
    ],
)
def test_trigger_may_leave_out_parts_of_a_step(trigger, fires):
    assert RequestStep.parse(event_of(trigger)).covers(RequestStep("order", "BEGIN", "SET lock:?")) == fires
