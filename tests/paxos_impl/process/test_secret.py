"""Only holders of the secret are served, and only they are believed. All sockets are the tests' own."""

import socket
import stat
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from pathlib import Path
from ssl import PROTOCOL_TLS_SERVER, SSLContext

import pytest

from paxos_impl import Admin, KeyValueStore, NotExecuted, SetupError, connect, serve
from paxos_impl.process.tcp import handshake, wire
from paxos_impl.process.tcp.credentials import Secret
from tests.paxos_impl.process.test_admin import PATIENCE_S, Servers

RIGHT = "the right secret, long enough"
WRONG = "the wrong secret, long enough"


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    monkeypatch.setenv("PAXOS_HOME", str(tmp_path / "home"))
    monkeypatch.chdir(tmp_path)
    return tmp_path / "home"


def bodies(data):
    while data:
        end = wire.LENGTH.size + wire.LENGTH.unpack_from(data)[0]
        yield data[wire.LENGTH.size : end]
        data = data[end:]


def started(secret):
    """A listener that has been opened, and its challenge."""
    listener = handshake.listen(Secret(secret))
    next(listener)
    (question,) = bodies(listener.send(handshake.OPENING))
    return listener, question


def answering(secret, question):
    """A caller, its answer, and its own challenge."""
    caller = handshake.call(Secret(secret))
    next(caller)
    return caller, *bodies(caller.send(question))


def finish(steps, *frames):
    """Returns the last frames that these steps send."""
    for frame in frames[:-1]:
        steps.send(frame)
    with pytest.raises(StopIteration) as end:
        steps.send(frames[-1])
    return list(bodies(end.value.value))


def test_answers_count_only_for_their_own_challenge_and_direction():
    listener, question = started(RIGHT)
    caller, answer, own_question = answering(RIGHT, question)
    (proof,) = finish(listener, answer, own_question)
    assert finish(caller, proof) == []

    with pytest.raises(handshake.NotProved, match="differs"):
        finish(started(RIGHT)[0], answer, own_question)
    with pytest.raises(handshake.NotProved, match="does not hold"):
        finish(answering(RIGHT, question)[0], proof)
    caller, _, own_question = answering(RIGHT, question)
    _, reflected, _ = answering(RIGHT, own_question)
    with pytest.raises(handshake.NotProved, match="does not hold"):
        finish(caller, reflected)


def test_client_sends_no_command_to_a_server_without_the_secret():
    def greet(listener):
        received = b""
        with listener.accept()[0] as sock, suppress(ConnectionError):
            sock.sendall(wire.with_length(started(WRONG)[1]) + wire.frame(wire.Hello(wire.VERSION, "paxos", 0)))
            while data := sock.recv(1 << 16):
                received += data
        return received

    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor() as pool:
        received = pool.submit(greet, listener)
        client = connect(f"127.0.0.1:{listener.getsockname()[1]}", secret=RIGHT, timeout_s=0.3)
        with client, pytest.raises(NotExecuted):
            client.call("write", "k", "v")
        assert len(list(bodies(received.result(PATIENCE_S)))) <= 3  # the opening, an answer and a challenge
        assert b"paxos-hello" not in received.result()


@pytest.mark.slow
def test_nodes_serve_only_holders_of_the_secret_that_they_create(home, monkeypatch, capfd):
    with closing(Servers()) as servers:
        for node in range(3):
            servers.start(node)
        servers.call("write", "k", "v")
        secret = (home / "secret").read_text().strip()
        with connect(servers.founders, secret=WRONG, timeout_s=1) as client, pytest.raises(NotExecuted, match="secret"):
            client.call("read", "k")
        stranger = Admin(servers.founders, secret=WRONG, timeout_s=0.5)
        assert not stranger.status().members
        with pytest.raises(NotExecuted):
            stranger.backup("backup")
        with pytest.raises(NotExecuted):
            stranger.remove("r2")
        monkeypatch.setenv("PAXOS_HOME", "another home")
        with connect(servers.founders, timeout_s=1) as client, pytest.raises(NotExecuted, match="copy it from a node"):
            client.call("read", "k")
        assert not Path("another home").exists()
        monkeypatch.setenv("PAXOS_SECRET", secret)
        assert servers.call("read", "k") == "v"
    assert secret not in "".join(capfd.readouterr())


def test_nodes_that_start_together_get_one_private_secret(home):
    secrets = [Secret() for _ in range(8)]
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(Secret.establish, secrets))
    assert len({secret.value() for secret in secrets}) == 1
    assert [stat.S_IMODE(path.stat().st_mode) for path in (home, *home.iterdir())] == [0o700, 0o600]


@pytest.mark.parametrize(
    ("content", "mode", "message"), [(RIGHT, 0o644, "chmod 600"), (RIGHT, 0o660, "chmod 600"), ("\n", 0o600, "short")]
)
def test_node_refuses_a_secret_that_protects_nothing(home, content, mode, message):
    home.mkdir()
    (home / "secret").write_text(content)
    (home / "secret").chmod(mode)
    with pytest.raises(SetupError, match=message):
        serve(KeyValueStore, "127.0.0.1:1", "127.0.0.1:1", "data")
    assert not Path("data").exists()


def test_node_refuses_tls_that_asks_for_no_certificate():
    with pytest.raises(SetupError, match="CERT_REQUIRED"):
        serve(KeyValueStore, "127.0.0.1:1", "127.0.0.1:1", "data", ssl=SSLContext(PROTOCOL_TLS_SERVER))
