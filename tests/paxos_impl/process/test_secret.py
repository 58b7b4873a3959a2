"""Only holders of the secret are served, and only they are believed. All sockets are the tests' own."""

import shutil
import socket
import stat
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from pathlib import Path
from ssl import CERT_NONE, PROTOCOL_TLS_SERVER, SSLContext

import pytest

from paxos_impl import Admin, KeyValueStore, NotExecuted, SetupError, connect, serve
from paxos_impl.library.tcp.credentials import Secret
from paxos_impl.library.tcp.options import tls_contexts
from paxos_impl.library.tcp.tls import Tls
from tests.paxos_impl.process.test_admin import PATIENCE_S, Servers
from tests.paxos_impl.process.test_tcp import make_certificate

RIGHT = "the right secret, long enough"
WRONG = "the wrong secret, long enough"


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    monkeypatch.setenv("PAXOS_HOME", str(tmp_path / "home"))
    monkeypatch.chdir(tmp_path)
    return tmp_path / "home"


def exchange(caller, listener, data=b"a value"):
    """Send the data each way. Returns all bytes on the wire, and what arrived or went wrong at each end."""
    ends = [Tls(caller, "localhost"), Tls(listener, None)]
    outcomes = [b"", b""]
    pending = [end.encrypt(data) for end in ends]
    seen = b""
    for sender, receiver in [(0, 1), (1, 0)] * 3:
        if pending[sender] and isinstance(outcomes[receiver], bytes):
            seen += pending[sender]
            try:
                outcomes[receiver] += ends[receiver].decrypt(pending[sender])
            except OSError as error:
                outcomes[receiver] = str(error)
            pending[sender] = b""
            pending[receiver] += ends[receiver].own_records()
    return seen, *outcomes


@pytest.mark.parametrize("secret", [RIGHT, "ä" * 2000])
@pytest.mark.parametrize("size", [1, 1024, 1025, 20_000])
def test_data_arrives_whole_but_is_not_on_the_wire(secret, size):
    data = b"sixteen letters." * size
    seen, *arrived = exchange(Secret(secret), Secret(secret), data)
    assert arrived == [data, data]
    assert data[:16] not in seen
    assert secret.encode()[:16] not in seen


def test_both_ends_say_that_the_secrets_differ():
    _, *errors = exchange(Secret(WRONG), Secret(RIGHT))
    assert all("its secret differs from the argument secret" in error for error in errors)


@pytest.mark.skipif(not shutil.which("openssl"), reason="openssl is not installed")
def test_no_certificate_stands_in_for_the_secret(tmp_path, monkeypatch):
    certificate = make_certificate(tmp_path, "any")
    monkeypatch.setenv("SSL_CERT_FILE", str(certificate))
    contexts = tls_contexts(certificate, None, certificate)
    assert exchange(contexts["peer_ssl"], contexts["ssl"])[1:] == (b"a value", b"a value")
    _, at_caller, at_listener = exchange(contexts["peer_ssl"], Secret(RIGHT))
    assert "use the secret?" in at_caller
    assert "use certificates?" in at_listener
    contexts["ssl"].verify_mode = CERT_NONE
    _, at_caller, at_listener = exchange(Secret(RIGHT), contexts["ssl"])
    assert "use certificates?" in at_caller
    assert "use the secret?" in at_listener


def test_caller_names_the_upgrade_when_a_node_hangs_up_as_an_old_release_does():
    def hang_up(listener):
        with suppress(OSError):
            while True:
                with listener.accept()[0] as sock:
                    sock.recv(1 << 16)

    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor() as pool:
        pool.submit(hang_up, listener)
        address = f"127.0.0.1:{listener.getsockname()[1]}"
        try:
            assert "0.12 or earlier" in str(Admin(address, secret=RIGHT, timeout_s=PATIENCE_S).status())
        finally:
            listener.shutdown(socket.SHUT_RDWR)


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
