"""The bundled etcd client's HTTP, against a server that sends prepared responses."""

import json
import socket
import threading
from contextlib import closing
from types import SimpleNamespace

import pytest

from harness.systems.bundled import etcd, etcd_gateway

FOUND = b'{"kvs": [{"value": "ImEi", "mod_revision": "2"}]}'


def sized(body, status=b"200 OK"):
    return b"HTTP/1.1 %s\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body)


def chunked(*chunks):
    body = b"".join(b"%x\r\n%s\r\n" % (len(chunk), chunk) for chunk in chunks)
    return b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n%s0\r\nGrpc-Trailer: x\r\n\r\n" % body


@pytest.fixture
def serve(monkeypatch):
    """``serve(*connections)``: each is a list of responses, after which the server closes that connection."""

    def answer(connections):
        for responses in connections:
            with listener.accept()[0] as connection:
                for response in responses:
                    connection.recv(65536)
                    connection.sendall(response)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        monkeypatch.setattr(etcd_gateway, "CLIENTS", listener.getsockname()[1])
        monkeypatch.setattr(etcd, "_idle", idle := {})
        yield lambda *connections: threading.Thread(target=answer, args=(connections,), daemon=True).start()
    for connection in idle.values():
        connection.close()


def test_connection_stays_usable_after_chunks_trailers_and_error_responses(serve):
    serve([chunked(FOUND[:9], FOUND[9:]), sized(b"no leader", b"503 Service Unavailable"), sized(FOUND)])
    with closing(etcd.Client("127.0.0.1")) as client:
        assert client.read("key") == "a"
        with pytest.raises(OSError, match="no leader"):
            client.read("key")
        assert client.read("key") == "a"


@pytest.mark.parametrize("response", [sized(b"{}"), chunked(b"{", b"}")], ids=["sized", "chunked"])
def test_truncated_response_never_acknowledges_a_write(serve, response):
    serve(*([response[:length]] for length in range(len(response))))
    for _ in response:
        with closing(etcd.Client("127.0.0.1")) as client, pytest.raises(ConnectionError):
            client.write("key", "a")


def test_leader_is_found_right_after_its_restart(serve):
    leads = sized(json.dumps({"leader": "7", "header": {"member_id": "7"}}).encode())
    serve([leads, leads], [leads])
    cluster = SimpleNamespace(nodes=[SimpleNamespace(name="n1", address="127.0.0.1")])
    assert [etcd.Etcd().leader(cluster) for _ in range(3)] == ["n1"] * 3


def test_watch_reports_deletes_compaction_and_a_closed_stream(serve):
    def stream(*results):
        return [b"HTTP/1.0 200 OK\r\n\r\n" + b"".join(json.dumps({"result": one}).encode() + b"\n" for one in results)]

    events = [{"kv": {"value": "ImEi", "mod_revision": "2"}}, {"type": "DELETE", "kv": {"mod_revision": "5"}}]
    serve(stream({"created": True}, {"events": events}), stream({"canceled": True, "compact_revision": "9"}))
    with closing(etcd_gateway.WatchStream("127.0.0.1", "key", 0)) as watch:
        assert watch.poll(60) == [(2, "a"), (5, None)]
        with pytest.raises(ConnectionError):
            watch.poll(60)
    with closing(etcd_gateway.WatchStream("127.0.0.1", "key", 5)) as watch:
        assert watch.poll(60) == {"compacted": 8}
