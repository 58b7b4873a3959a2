"""A TLS connection is read with the keys that one of its ends has logged."""

import ssl
from types import SimpleNamespace

import pytest

from harness.programs.virtual.observing import decryption
from harness.programs.virtual.observing.decryption import Decryption

KEY = bytes(range(32))
THREAD = SimpleNamespace()


class End:
    def __init__(self, is_server, suite, key_log):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if is_server else ssl.PROTOCOL_TLS_CLIENT)
        context.set_ciphersuites(suite)
        context.keylog_filename = key_log
        if is_server:
            context.set_psk_server_callback(lambda _: KEY)
        else:
            context.check_hostname = False
            context.set_psk_client_callback(lambda _: ("test", KEY))
        self.incoming = ssl.MemoryBIO()
        self.outgoing = ssl.MemoryBIO()
        self.session = context.wrap_bio(self.incoming, self.outgoing, is_server)


def converse(suite, key_logs, piece_bytes):
    """What an observer reads in each direction, if the sockets take this many bytes at once."""
    ends = [End(bool(side), suite, key_logs[side]) for side in (0, 1)]
    observer = Decryption()
    read = [b"", b""]
    for side, data in [(0, b""), (1, b""), (0, b""), (1, b"hello"), (0, b"x" * 40_000), (1, b"ok\0"), (0, b"bye")]:
        try:
            ends[side].session.do_handshake()
            ends[side].session.write(data)
        except ssl.SSLWantReadError:
            assert not data
        sent = ends[side].outgoing.read()
        for start in range(0, len(sent), piece_bytes):
            read[side] += observer.sent(THREAD, sent[start : start + piece_bytes], is_reverse=bool(side)) or b""
        ends[1 - side].incoming.write(sent)
    return read


@pytest.mark.parametrize("suite", ["TLS_AES_128_GCM_SHA256", "TLS_CHACHA20_POLY1305_SHA256"])
@pytest.mark.parametrize("logging_side", [0, 1])
@pytest.mark.parametrize("piece_bytes", [100, 1 << 20])
def test_either_key_log_opens_both_directions(suite, logging_side, piece_bytes, tmp_path, monkeypatch):
    monkeypatch.setattr(decryption, "_key_logs_of", lambda _: [tmp_path / "keys"])
    key_logs = [tmp_path / "keys" if side == logging_side else None for side in (0, 1)]
    assert converse(suite, key_logs, piece_bytes) == [b"x" * 40_000 + b"bye", b"hellook\0"]


@pytest.mark.parametrize("content", [None, "", "CLIENT_TRAFFIC_SECRET_0 nonsense\n"])
def test_nothing_is_read_without_the_keys(content, tmp_path, monkeypatch):
    monkeypatch.setattr(decryption, "_key_logs_of", lambda _: [tmp_path / "keys"])
    if content is not None:
        (tmp_path / "keys").write_text(content)
    assert converse("TLS_AES_128_GCM_SHA256", [None, None], 1 << 20) == [b"", b""]


def test_other_protocols_are_left_alone():
    assert Decryption().sent(THREAD, b"\x16\0\0\0" + bytes(22), is_reverse=False) is None
