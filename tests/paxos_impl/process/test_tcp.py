"""Nodes and clients over TCP. All servers are the tests' own, on the loopback interface."""

import shutil
import socket
import ssl
import subprocess
import sys
import time
from contextlib import ExitStack, closing, suppress
from multiprocessing.connection import wait
from pathlib import Path

import msgspec
import psutil
import pytest
from hypothesis import given
from hypothesis import strategies as st

from benchmarks.peers import free_ports
from paxos_impl import Admin, NotExecuted, SetupError, connect
from paxos_impl.library.identity import open_identity
from paxos_impl.library.tcp import node_network, wire
from paxos_impl.library.tcp.addresses import Address, parse_address, parse_addresses
from paxos_impl.library.tcp.admission import Admission
from paxos_impl.library.tcp.command_line import main
from paxos_impl.library.tcp.credentials import Secret
from paxos_impl.library.tcp.node_network import NodeNetwork
from paxos_impl.library.tcp.tls import Tls
from paxos_impl.messages import Accept, Command, Request

PATIENCE_S = 60
MACHINE = f"{Path(__file__).with_name('machines.py')}:Journal"
SECRET = Secret("the secret of these tests")
CLIENT_HELLO = wire.frame(wire.Hello(wire.VERSION, "paxos", 5000))
OPENING = Tls(SECRET, "").encrypt(b"")
REQUEST = Request(Command(5000 << 32, 0, 0, "open", ""))


# -- one node's network, driven by the test ---------------------------------------------------------------------------


def with_length(body):
    return wire.LENGTH.pack(len(body)) + body


class Encrypted:
    """A socket whose bytes pass through TLS."""

    def __init__(self, sock, tls):
        self.raw = sock
        self.tls = tls
        self.shutdown = sock.shutdown
        self.close = sock.close

    def sendall(self, data):
        self.raw.sendall(self.tls.encrypt(data))

    def recv(self, size):
        while data := self.raw.recv(size):
            if plain := self.tls.decrypt(data):
                return plain
        return b""


class Endpoint:
    """The network of node 2 of 3. The test plays its peers and clients."""

    def __init__(self, directory):
        self.cleanup = ExitStack()
        self.listener = self.cleanup.enter_context(socket.create_server(("127.0.0.1", 0)))
        addresses = [Address("127.0.0.1", 1), Address("127.0.0.1", 2), Address(*self.listener.getsockname())]
        identity = open_identity(directory, "paxos", "r2", ["r0", "r1", "r2"], rejoin=False)
        self.admission = Admission(2, addresses, identity, directory)
        self.warnings = []
        self.network = NodeNetwork(self.listener, addresses, self.admission, self.warnings.append, SECRET, SECRET)
        self.cleanup.callback(self.network.close)
        self.received = []

    def peer_hello(self, **changes):
        return wire.frame(msgspec.structs.replace(self.admission.hello, **{"sender": 0, "disk": "first"} | changes))

    def open(self, data):
        """Prove the secret, and then send the data."""
        tls = Tls(SECRET, "")
        sock = self.open_as_stranger(tls.encrypt(data))
        while not tls.is_established:
            self.run_until(lambda: wait([sock], 0))
            tls.decrypt(sock.recv(1 << 16))
        sock.sendall(tls.own_records())
        return Encrypted(sock, tls)

    def open_as_stranger(self, data):
        sock = self.cleanup.enter_context(socket.create_connection(self.listener.getsockname()))
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        sock.sendall(data)
        sock.setblocking(False)
        return sock

    def run_until(self, condition):
        until = time.monotonic() + PATIENCE_S
        while not condition():
            assert time.monotonic() < until
            self.received += self.network.receive(1)

    def answer_before_closing(self, sock):
        """Run until the node has closed this connection, and return what it has sent."""
        answer = bytearray()

        def is_closed():
            try:
                while data := sock.recv(1 << 16):
                    answer.extend(data)
            except BlockingIOError:
                return False
            except ConnectionResetError:
                pass
            return True

        self.run_until(is_closed)
        return bytes(answer)

    def delivers(self, sock, message):
        self.received.clear()
        sock.sendall(wire.frame([message]))
        self.run_until(lambda: any(message in messages for _, _, messages in self.received))
        return True


@pytest.fixture
def endpoint(tmp_path):
    made = Endpoint(tmp_path)
    with made.cleanup:
        yield made


BAD_INPUT = {
    "an HTTP request": b"GET / HTTP/1.1\r\n\r\n",
    "an empty frame": with_length(b""),
    "a request without a greeting": wire.frame([REQUEST]),
    "another version": wire.frame(wire.Hello(99, "paxos", 5000)),
    "another cluster": wire.frame(wire.Hello(wire.VERSION, "other", 5000)),
    "the supervisor's address": wire.frame(wire.Hello(wire.VERSION, "paxos", 0xFFFF_FFFF)),
    "a huge frame": CLIENT_HELLO + wire.LENGTH.pack(1 << 31) + b"x",
    "a pickle": CLIENT_HELLO + with_length(b"cos\nabort\n(tR."),
    "deep nesting": CLIENT_HELLO + with_length(msgspec.msgpack.encode([REQUEST])[:-1] + b"\x91" * 30_000 + b"\xc0"),
    "a client that proposes": CLIENT_HELLO + wire.frame([Accept((9, 0), 1, (), 0)]),
}


@pytest.mark.parametrize("what", BAD_INPUT)
def test_bad_input_closes_its_connection_and_nothing_else(endpoint, what):
    good = endpoint.open(wire.frame(wire.Hello(wire.VERSION, "paxos", 6000)))
    bad = endpoint.open(BAD_INPUT[what])
    endpoint.answer_before_closing(bad)
    assert endpoint.received == []
    assert len(endpoint.warnings) == 1
    assert endpoint.delivers(good, REQUEST)


def test_nothing_of_a_stranger_is_decoded_or_answered(endpoint, monkeypatch):
    greetings = [CLIENT_HELLO, endpoint.peer_hello()]
    for decoder in ("decode_hello", "decode_requests", "decode_messages"):
        monkeypatch.setattr(wire, decoder, lambda _: pytest.fail("it was decoded"))
    pieces = st.sampled_from([OPENING, *greetings, wire.frame([REQUEST])]) | st.binary().map(with_length)

    @given(st.lists(pieces, max_size=5))
    def check(frames):
        with closing(endpoint.open_as_stranger(b"".join(frames))) as sock:
            sock.shutdown(socket.SHUT_WR)
            assert b"paxos-hello" not in endpoint.answer_before_closing(sock)

    check()
    assert endpoint.received == []


@pytest.mark.parametrize("opening", [with_length(b"paxos_impl secret 1"), CLIENT_HELLO], ids=["0.12", "earlier"])
def test_node_names_the_upgrade_when_an_old_release_calls(endpoint, opening):
    endpoint.answer_before_closing(endpoint.open_as_stranger(opening))
    (warning,) = endpoint.warnings
    assert "0.12 or earlier" in warning


def test_altered_record_closes_its_connection(endpoint):
    sock = endpoint.open(CLIENT_HELLO)
    assert endpoint.delivers(sock, REQUEST)
    endpoint.received.clear()
    record = bytearray(sock.tls.encrypt(wire.frame([REQUEST])))
    record[10] ^= 1
    sock.raw.sendall(record)
    endpoint.answer_before_closing(sock.raw)
    assert endpoint.received == []


def test_arbitrary_bytes_never_raise(endpoint):
    good = wire.frame([REQUEST])

    @given(
        st.sampled_from([b"", CLIENT_HELLO, endpoint.peer_hello()]), st.integers(0, len(good)), st.binary(max_size=40)
    )
    def check(greeting, kept, noise):
        with closing(endpoint.open(greeting + with_length(good[4:kept] + noise) + noise)) as sock:
            with suppress(OSError):
                sock.shutdown(socket.SHUT_WR)
            endpoint.answer_before_closing(sock)

    check()
    assert endpoint.delivers(endpoint.open(CLIENT_HELLO), REQUEST)


def test_frames_may_arrive_byte_by_byte(endpoint):
    sock = endpoint.open(b"")
    records = [sock.tls.encrypt(bytes([byte])) for byte in CLIENT_HELLO]
    for byte in b"".join(records) + sock.tls.encrypt(wire.frame([REQUEST]) * 2):
        sock.raw.sendall(bytes([byte]))
        endpoint.received += endpoint.network.receive(1)
    endpoint.run_until(lambda: len(endpoint.received) == 2)
    assert endpoint.received == [(5000, 0, [REQUEST])] * 2


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        ({"cluster": "other"}, b"different clusters"),
        ({"members": "other"}, b"different lists of addresses"),
        ({"sender": 2}, b"taken"),
        ({"sender": -5}, b"does not exist"),
        ({"disk": "second"}, b"--rejoin"),
    ],
)
def test_wrong_peer_is_refused_with_the_reason(endpoint, change, reason):
    accept = Accept((1, 0), 1, (), 0)
    peer = endpoint.open(endpoint.peer_hello())
    assert endpoint.delivers(peer, accept)
    endpoint.received.clear()
    assert reason in endpoint.answer_before_closing(endpoint.open(endpoint.peer_hello(**change) + wire.frame([accept])))
    assert endpoint.received == []
    assert endpoint.delivers(endpoint.open(endpoint.peer_hello(disk="third", rejoined=True)), accept)


def test_strangers_cannot_lock_a_peer_or_a_client_out(tmp_path, monkeypatch):
    monkeypatch.setattr(node_network, "CONNECTIONS_MAX", 4)
    monkeypatch.setattr(node_network, "SILENCE_S", PATIENCE_S)
    endpoint = Endpoint(tmp_path)
    accept = Accept((1, 0), 1, (), 0)
    with endpoint.cleanup:
        peer = endpoint.open(endpoint.peer_hello())
        assert endpoint.delivers(peer, accept)
        client = endpoint.open(CLIENT_HELLO)
        assert endpoint.delivers(client, REQUEST)
        strangers = [endpoint.open_as_stranger(b"") for _ in range(8)]
        for stranger in strangers[:5]:
            endpoint.answer_before_closing(stranger)
        assert endpoint.delivers(peer, accept)
        assert endpoint.delivers(client, REQUEST)
        assert endpoint.delivers(endpoint.open(endpoint.peer_hello(sender=1)), accept)


def test_silent_peer_and_unfinished_handshake_are_closed_but_an_idle_client_is_not(endpoint, monkeypatch):
    client = endpoint.open(CLIENT_HELLO)
    assert endpoint.delivers(client, REQUEST)
    silent = [endpoint.open(data) for data in (endpoint.peer_hello(), CLIENT_HELLO[:5])]
    silent += [endpoint.open_as_stranger(data) for data in (b"", OPENING[:5], OPENING)]
    endpoint.run_until(lambda: wait([silent[-1]], 0))
    monkeypatch.setattr(node_network, "SILENCE_S", 0.05)
    for sock in silent:
        endpoint.answer_before_closing(sock)
    assert endpoint.delivers(client, REQUEST)


# -- addresses and options --------------------------------------------------------------------------------------------


def test_addresses_are_read_as_people_write_them():
    expected = [Address("a.example", 1), Address("::1", 2)]
    assert parse_addresses(" A.example:1, [::1]:2,") == parse_addresses(["a.example:1", "[::1]:2"]) == expected


@given(st.lists(st.sampled_from([*"aÄ.:[] ,0²\0", "::1", ":7", "65536"]), max_size=6).map("".join))
def test_address_is_refused_or_survives_printing(text):
    with suppress(SetupError):
        address = parse_address(text)
        assert parse_address(str(address)) == address


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["--addresses=127.0.0.1:2"], "must be among the addresses"),
        (["--addresses=127.0.0.1:1,127.0.0.1:1"], "listed twice"),
        (["--addresses=localhost"], "HOST:PORT"),
        (["--addresses=127.0.0.1:1", "nowhere:Counter"], "cannot load nowhere"),
        (["--addresses=127.0.0.1:1", "--key=key.pem"], "TLS needs"),
        (["--addresses=127.0.0.1:1", "--heartbeat-s=1"], "at most half"),
    ],
)
def test_command_refuses_mistakes_and_creates_nothing(words, message, tmp_path, capsys, monkeypatch):
    monkeypatch.setattr("signal.signal", lambda *_: None)
    assert main(["--address=127.0.0.1:1", f"--directory={tmp_path}/data", *words]) == 2
    assert message in capsys.readouterr().err
    assert not list(tmp_path.iterdir())


def test_command_for_unreachable_nodes_is_certainly_not_executed():
    (port,) = free_ports(1)
    with (
        connect([f"127.0.0.1:{port}"], timeout_s=0.2) as client,
        pytest.raises(NotExecuted, match="Connection refused"),
    ):
        client.call("add", 1)


# -- whole servers ----------------------------------------------------------------------------------------------------


class Servers:
    def __init__(self, folder, *options):
        self.folder = folder
        self.options = options
        self.addresses = [f"localhost:{port}" for port in free_ports(3)]
        self.processes = {}
        for node in range(3):
            self.start(node)

    def start(self, node, *options):
        words = [f"--address={self.addresses[node]}", f"--addresses={','.join(self.addresses)}", "--snapshot-every=10"]
        command = [sys.executable, "-m", "paxos_impl", MACHINE, f"--directory={self.folder}/{node}", *words]
        self.processes[node] = subprocess.Popen([*command, *self.options, *options])

    def kill(self, node):
        self.processes[node].kill()
        self.processes[node].wait()

    def close(self):
        for node in self.processes:
            self.kill(node)


@pytest.mark.slow
def test_cluster_survives_each_node_and_a_lost_directory(tmp_path):
    with closing(Servers(tmp_path)) as servers, connect(servers.addresses[::-1], timeout_s=PATIENCE_S) as client:
        for node in range(3):
            client.call("add", node)
            servers.kill(node)
            assert len(client.call("bytes", 1 << 19)) == 1 << 19
            servers.start(node)
        servers.kill(1)
        shutil.rmtree(tmp_path / "1")
        servers.start(1, "--rejoin")
        while not list(tmp_path.glob("1/marker-*-*")):
            client.call("values")
        servers.kill(0)
        assert client.call("values") == [0, 1, 2]
        sockets = psutil.Process(servers.processes[1].pid).net_connections()
        (listening,) = [one.laddr for one in sockets if one.status == psutil.CONN_LISTEN]
        assert listening.ip in ("127.0.0.1", "::1")
        servers.processes[1].terminate()
        assert servers.processes[1].wait(PATIENCE_S) == 0


def make_certificate(folder, name):
    """A self-signed certificate for localhost, with its key in the same file."""
    path = folder / f"{name}.pem"
    words = f"req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN={name}".split()
    words += ["-addext", "subjectAltName=DNS:localhost", "-keyout", path, "-out", folder / "certificate"]
    subprocess.run(["openssl", *words], check=True, capture_output=True)
    path.write_text(path.read_text() + (folder / "certificate").read_text())
    return path


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("openssl"), reason="openssl is not installed")
def test_tls_admits_only_clients_with_a_certificate_of_the_authority(tmp_path):
    trusted, other = make_certificate(tmp_path, "trusted"), make_certificate(tmp_path, "other")

    def context_with(certificate):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(trusted)
        context.load_cert_chain(certificate)
        return context

    with closing(Servers(tmp_path, f"--certificate={trusted}", f"--ca={trusted}")) as servers:
        with connect(servers.addresses, ssl=context_with(trusted), timeout_s=PATIENCE_S) as client:
            assert client.call("add", "x" * 100_000) == 1
            assert client.call("values") == ["x" * 100_000]
        assert Admin(servers.addresses, ssl=context_with(trusted)).backup(tmp_path / "backup") > 0
        for context in (None, context_with(other)):
            with connect(servers.addresses, ssl=context, timeout_s=0.5) as client, pytest.raises(NotExecuted):
                client.call("add", 2)
