"""Messages are decoded without a schema, or else left as bytes."""

import base64
import gzip
import json
import os
import pickle
import random
import re
import zlib
from collections import namedtuple

import cbor2
import hpack
import msgpack
import pytest
from hyperframe.frame import DataFrame, HeadersFrame, PingFrame, SettingsFrame
from hypothesis import given, settings
from hypothesis import strategies as st

from harness.failures.explaining.decoding import http
from harness.failures.explaining.decoding.framing import Marker, decode
from harness.failures.explaining.decoding.kinds import kind_of_values
from harness.failures.explaining.decoding.rendering import render
from harness.failures.explaining.evidence import Evidence
from harness.failures.explaining.payloads import Payloads
from harness.programs.consensus.explaining.conversation import sends_in
from harness.record.observations import Message, Secrets
from harness.record.redaction.masking import Mask
from tests.any_text import any_text

SECRET = "k9/Zx7é-Qw3pL0vB2nM"
SEEDED = settings(derandomize=True, max_examples=25, deadline=None)
NAMES = st.text("abcdefXYZ_", min_size=2, max_size=8)
SCALARS = st.none() | st.booleans() | st.integers(-(2**40), 2**40) | any_text(max_size=12)
RECORDS = st.dictionaries(NAMES, SCALARS | st.lists(SCALARS, max_size=3), min_size=1, max_size=5)
ENCODERS = st.sampled_from([lambda value: json.dumps(value).encode(), msgpack.packb, cbor2.dumps])


def varint(number):
    return bytes([number]) if number < 0x80 else bytes([number & 0x7F | 0x80]) + varint(number >> 7)


def protobuf(fields):
    data = b""
    for number, value in sorted(fields.items()):
        if isinstance(value, int):
            data += varint(number << 3) + varint(value)
        else:
            inner = protobuf(value) if isinstance(value, dict) else value
            data += varint(number << 3 | 2) + varint(len(inner)) + inner
    return data


def grpc(body):
    return b"\0" + len(body).to_bytes(4, "big") + body


FRAMINGS = [
    lambda body: len(body).to_bytes(4, "big") + body,
    lambda body: len(body).to_bytes(4, "little") + body,
    lambda body: len(body).to_bytes(8, "big") + body,
    lambda body: len(body).to_bytes(4, "big") + zlib.crc32(body).to_bytes(4, "big") + body,
    lambda body: zlib.crc32(body).to_bytes(4, "big") + len(body).to_bytes(4, "little") + body,
    grpc,
]


def shown(data, limit=200, wanted=(), secrets=None):
    return render(decode(data), Mask(secrets or {}), limit, wanted)


def quotes(*sends, secrets=None):
    """How the sends of one connection appear in an explanation."""
    messages = [
        Message("n2", 1, len(data), b"preview", content=data, number=number, time_ns=number, node="n1")
        for number, data in enumerate(sends, 1)
    ]
    names = {value.encode(): name.encode() for value, name in (secrets or {}).items()}
    evidence = Evidence([Secrets(names), *messages], until_ns=len(sends))
    return [Payloads(evidence, ()).quoted(message).strip(": `") for message in evidence.messages]


@SEEDED
@given(RECORDS, ENCODERS)
def test_record_with_names_is_decoded(record, encode):
    assert decode(encode(record)) == [record]


@SEEDED
@given(st.lists(RECORDS, min_size=1, max_size=3), ENCODERS, st.sampled_from(FRAMINGS))
def test_records_are_found_behind_length_prefixes(records, encode, frame):
    decoded = decode(b"".join(frame(encode(record)) for record in records))
    assert [value for value in decoded if isinstance(value, dict)] == records


@SEEDED
@given(st.integers(1, 30), st.integers(1, 2**40), NAMES, st.sampled_from([bytes, *FRAMINGS]))
def test_protobuf_is_decoded_without_a_schema(kind, index, key, frame):
    fields = {1: kind, 4: index, 7: {2: index, 3: key.encode()}}
    assert decode(frame(protobuf(fields | {9: 0}))) == [fields]


def test_type_before_a_record_is_kept():
    record = {"Term": 2}
    assert shown(b"\x01" + msgpack.packb(record)) == "1 {Term:2}"
    framed = decode(b"\x07" + (7).to_bytes(4, "big") + msgpack.packb(record))
    assert framed == [7, record]
    assert isinstance(framed[0], Marker)


def test_random_bytes_are_hardly_ever_decoded():
    draw = random.Random(1)
    decoded = [data for _ in range(600) if decode(data := draw.randbytes(draw.randrange(8, 80))) is not None]
    assert len(decoded) <= 1


@pytest.mark.slow
def test_damaged_records_never_raise_and_stay_short():
    draw = random.Random(2)
    record = {"type": "append", "entries": [[1, b"\xff\0", {"key": "r1"}]] * 3, "term": 7}
    samples = [msgpack.packb(record), cbor2.dumps(record), grpc(protobuf({1: 3, 7: {2: 9, 4: b"W r1"}}))]
    for _ in range(400):
        data = bytearray(draw.choice(samples))
        data[draw.randrange(len(data))] = draw.randrange(256)
        if values := decode(bytes(data[: draw.choice([len(data), draw.randrange(1, len(data))])])):
            text = render(values, Mask({}), 60)
            assert len(text) <= 60
            assert text.isprintable()
            kind_of_values(values)


@pytest.mark.parametrize(
    "data",
    [
        b"\x80\x03}X\x04\0\0\0term" + b"]" * 30_000 + b"a" * 29_999 + b"s.",
        zlib.compress(json.dumps({"large": "x" * 70_000}).encode()),
        b"[" * 60_000,
        b"\x91" * 60_000 + b"\x01",
        b"\x81" * 60_000 + b"\x01",
        b"\xdd\xff\xff\xff\xff\x01",
        b"\x9b" + b"\x7f" * 8,
        json.dumps({"large": "x" * 70_000}).encode(),
        b"hello, world\n",
    ],
    ids=[
        "deep pickle",
        "inflates",
        "deep JSON",
        "deep MessagePack",
        "deep CBOR",
        "huge array",
        "huge CBOR array",
        "too long",
        "text",
    ],
)
def test_other_data_is_left_as_bytes(data):
    assert decode(data) is None


@pytest.mark.parametrize("protocol", range(6))
@pytest.mark.parametrize("compress", [bytes, zlib.compress, gzip.compress])
def test_pickle_is_read_also_if_it_is_compressed(protocol, compress):
    body = compress(pickle.dumps({"type": "vote", "term": 2, "entries": [(1, "vote")], "ok": True}, protocol))
    assert decode(len(body).to_bytes(4, "little") + body) == [
        {"type": "vote", "term": 2, "entries": [[1, "vote"]], "ok": True}
    ]


class Vote:
    def __init__(self, ballot):
        self.ballot = ballot


Promise = namedtuple("Promise", "ballot value")
plain_values = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False) | st.text(),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(), inner, max_size=3),
    max_leaves=5,
)


@settings(max_examples=30)
@given(plain_values, st.sampled_from([0, 1]))
def test_old_pickles_are_read_like_new_ones(value, protocol):
    message = {"value": value, "vote": Vote(7), "promise": Promise(7, "x")}
    assert decode(pickle.dumps(message, protocol)) == decode(pickle.dumps(message, 2)) is not None


def test_pickle_of_python_2_is_read_but_text_that_resembles_one_is_not():
    old_style_object = b"(i__main__\nVote\np0\n(dp1\nS'ballot'\np2\nL7L\nsb."
    assert decode(old_style_object) == [["Vote", {"ballot": 7}]]
    assert [decode(text) for text in (b"N.", b"I7\n.", b"Voted.\n.", b"(done).")] == [None] * 4


def test_call_in_a_pickle_is_shown_but_not_made(tmp_path):
    class MakesFolder:
        def __reduce__(self):
            return os.mkdir, (str(tmp_path / "made"),)

    assert "mkdir" in shown(pickle.dumps({"command": MakesFolder()}))
    assert not (tmp_path / "made").exists()


@pytest.mark.slow
def test_damaged_pickle_raises_nothing():
    draw = random.Random(1)
    shared = [1, 2]
    whole = pickle.dumps({"term": 2, "entries": [shared, shared, {3}, b"abc", 1.5, {"to": None}]})
    decoded = 0
    for _ in range(500):
        damaged = bytearray(whole)
        damaged[draw.randrange(len(whole))] = draw.randrange(256)
        if decode(bytes(damaged)):
            decoded += bool(shown(bytes(damaged)))
    assert 0 < decoded < 500


def test_cbor_tags_are_not_interpreted():
    assert shown(cbor2.dumps({"pattern": re.compile("(a+)+$")})) == "{pattern:tag35((a+)+$)}"
    cycle = []
    cycle.append(cycle)
    assert "tag29(" in shown(cbor2.dumps({"cycle": cycle}, value_sharing=True).removeprefix(b"\xd8\x1c"))


def test_short_quote_keeps_the_outer_fields_and_the_wanted_entry():
    entries = [{"index": number, "value": f"v{number:04}"} for number in range(40)]
    data = json.dumps({"prev": 3, "entries": entries, "commit": 44}).encode()
    assert shown(data, 80, ["v0017"]) == "{prev:3, entries:[…, {index:17, value:v0017}, … 40 in all], commit:44}"


def test_kind_ignores_numbers_but_not_words_and_flags():
    def kind(**fields):
        return kind_of_values([fields])

    assert kind(type="voted", granted=True, term=2) == kind(type="voted", granted=True, term=31)
    assert kind(type="voted", granted=True) != kind(type="voted", granted=False) != kind(type="ack", granted=False)


def test_http_bodies_are_decoded_without_the_headers():
    request = b"POST /append?key=hidden HTTP/1.1\r\nHost: n2\r\nAuthorization: hidden\r\nContent-Length: 11\r\n\r\n"
    assert quotes(request + b'{"term": 2}', request, b'{"term": 3}') == [
        "POST /append {term:2}",
        "POST /append",
        "{term:3}",
    ]
    body = protobuf({1: 3, 2: 500})
    assert quotes(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n", b"5\r\n" + body + b"\r\n") == [
        "200",
        "{1:3, 2:500}",
    ]


def test_grpc_is_decoded_with_compressed_headers():
    encoder = hpack.Encoder()

    def call(stream, term):
        headers = encoder.encode([(":method", "POST"), (":path", "/Raft/Vote"), ("authorization", "hidden")])
        frames = [
            HeadersFrame(stream, headers, flags=["END_HEADERS"]),
            DataFrame(stream, grpc(protobuf({1: term, 2: 9}))),
        ]
        return b"".join(frame.serialize() for frame in frames)

    opening = http.PREFACE + SettingsFrame(0).serialize()
    sends = [opening, call(1, 4), PingFrame(0).serialize(), call(3, 5)]
    assert quotes(*sends) == ["POST /Raft/Vote {1:4, 2:9}", "POST /Raft/Vote {1:5, 2:9}"]


@pytest.mark.parametrize("order", ["HDhd", "HhDd", "HhdD", "Hh|dD", "H|hD|d", "HD|hd"])
def test_each_call_of_one_write_keeps_its_own_path(order):
    encoder = hpack.Encoder()
    calls = {1: ("/prepare", 4), 3: ("/accept", 5)}

    def frame(letter):
        stream = 1 if letter.isupper() else 3
        path, term = calls[stream]
        if letter.lower() == "d":
            return DataFrame(stream, json.dumps({"term": term}).encode())
        return HeadersFrame(stream, encoder.encode([(":method", "POST"), (":path", path)]), flags=["END_HEADERS"])

    sends = [http.PREFACE, *(b"".join(frame(letter).serialize() for letter in write) for write in order.split("|"))]
    assert calls_in(sends) == {f"POST {path}": {"term": term} for path, term in calls.values()}
    assert not any("/prepare POST" in text for text in quotes(*sends))


def test_each_request_of_a_pipeline_keeps_its_own_path():
    data = b"".join(b'POST /%d HTTP/1.1\r\nHost: a\r\nContent-Length: 7\r\n\r\n{"n":%d}' % (n, n) for n in (1, 2))
    assert quotes(data) == ["POST /1 {n:1}; POST /2 {n:2}"]


def calls_in(sends):
    fields = {"node": "n1", "peer": "n2", "connection": 1, "preview": b""}
    messages = [Message(number=number, size=len(data), content=data, **fields) for number, data in enumerate(sends)]
    return {heading: json.loads(body) for _, heading, body in sends_in(Evidence(messages))}


@SEEDED
@given(st.sampled_from([http.PREFACE, b"GET / HTTP/1.1\r\n", b"HTTP/1.1 200 OK\r\n"]), st.lists(st.binary(max_size=30)))
def test_broken_http_never_raises(opening, sends):
    assert all(text.isprintable() for text in quotes(opening, *sends))


def test_header_that_is_sent_by_itself_joins_its_body():
    body = msgpack.packb({"term": 2, "candidate": "n1"})
    assert quotes(len(body).to_bytes(4, "big"), body) == ["{term:2, candidate:n1}"]


@pytest.mark.parametrize(
    "data",
    [
        json.dumps({"note": SECRET}).replace("/", "\\/").encode(),
        json.dumps({"note": base64.b64encode(f"login {SECRET}".encode()).decode()}).encode(),
        json.dumps({"note": "x" * 95 + SECRET}).encode(),
        json.dumps({SECRET: 1, "inner": json.dumps({"note": SECRET})}).encode(),
        msgpack.packb({"note": SECRET}),
        grpc(protobuf({1: 1, 2: SECRET.encode()})),
    ],
    ids=["escaped", "base64", "at the cut", "nested", "MessagePack", "protobuf"],
)
def test_secrets_are_masked_after_decoding(data):
    (text,) = quotes(data, secrets={SECRET: "TOKEN"})
    assert "${se" in text or text.startswith("preview")
    assert not any(SECRET[start : start + 4] in text for start in range(len(SECRET) - 3))


def test_field_with_a_secret_name_is_masked():
    assert shown(msgpack.packb({"password": "correct horse", "term": 2})) == "{password:${secret:password}, term:2}"


@SEEDED
@given(st.permutations([{1: 3}, {4: 500}, {7: b"key"}, {7: b"key"}, {12: {2: 9, 3: b"value"}}]))
def test_protobuf_fields_may_come_in_any_order(fields):
    assert shown(grpc(b"".join(map(protobuf, fields)))) == "{1:3, 4:500, 7:[key, key], 12:{2:9, 3:value}}"


def reply(status, header="Content-Length: 40"):
    return f"HTTP/1.1 {status} X\r\nSet-Cookie: hidden\r\n{header}\r\n\r\n".encode()


def received(methods, sends):
    """The headings and the bodies of the replies to these requests."""
    requests = [("n1", "n2", f"{method} / HTTP/1.1\r\nHost: n2\r\n\r\n".encode()) for method in methods]
    traffic = requests + [("n2", "n1", data) for data in sends]
    messages = [
        Message(receiver, 1, len(data), b"", content=data, number=number, node=sender)
        for number, (sender, receiver, data) in enumerate(traffic, 1)
    ]
    evidence = Evidence(messages)
    replies = [message for message in evidence.messages if message.node == "n2"]
    headings = " ".join(evidence.headings[message.number] for message in replies)
    return headings.split(), b"".join(message.content for message in replies)


@pytest.mark.parametrize("header", ["Content-Length: 40", "Transfer-Encoding: chunked", "Server: mine"])
@pytest.mark.parametrize(
    ("methods", "status"), [(["HEAD", "GET"], 200), ([], 200), (["GET"] * 2, 204), (["GET"] * 2, 304), (["PUT"], 100)]
)
def test_reply_without_a_body_does_not_swallow_the_next_one(methods, status, header):
    first = reply(status, header)
    data = first + reply(201, "Content-Length: 2") + b"{}"
    for cut in (len(first) - 1, len(first), len(first) + 3, len(data) - 1):
        assert received(methods, [data[:cut], data[cut:]]) == ([str(status), "201"], b"{}")


def test_body_that_looks_like_a_reply_stays_a_body():
    assert received(["GET"], [reply(200, "Content-Length: 12"), b"HTTP/1.1 500"]) == (["200"], b"HTTP/1.1 500")


@pytest.mark.parametrize(("method", "status"), [("GET", 101), ("CONNECT", 200)])
def test_switch_to_another_protocol_hides_the_headers(method, status):
    assert received([method], [reply(status, "Content-Length: 0") + b"ab", b"cd"]) == ([str(status)], b"abcd")


@pytest.mark.parametrize(
    ("sent", "limit", "text"),
    [
        (b'{"ok":null}', 200, "{ok:null}"),
        (b'{"id":3,"result":null}', 200, "{id:3, result:null}"),
        (b'{"id":3,"result":null}', 10, "{id:3}"),
    ],
)
def test_null_field_is_left_out_only_to_save_room(sent, limit, text):
    assert shown(sent, limit) == text
