"""How a client finds the nodes. All servers are the tests' own, on the loopback interface."""

import asyncio
import shutil
import socket
import ssl
import threading
from contextlib import closing

import pytest

from paxos_impl import NotExecuted, connect, connect_async
from paxos_impl.library.tcp.address_book import AddressBook
from paxos_impl.library.tcp.addresses import parse_address
from paxos_impl.library.tcp.credentials import Secret
from paxos_impl.library.tcp.wire import VERSION, Hello
from tests.paxos_impl.process.test_tcp import Servers, make_certificate
from tests.processes import PATIENCE_S

NODES = ("127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3")


def greet(book, address, node, addresses=NODES):
    book.note_greeting(parse_address(address), Hello(VERSION, "paxos", node, "digest", addresses=addresses))


def test_added_node_is_learned_from_a_later_greeting():
    book = AddressBook(NODES[1], "paxos", Secret())
    greet(book, NODES[1], 1, NODES[:2])
    assert book.is_newcomer(2)
    greet(book, NODES[1], 1)
    assert tuple(str(book.address_of_node[node]) for node in range(3)) == NODES


def test_proxies_are_not_bypassed():
    proxies = ["127.0.0.1:11", "127.0.0.1:12", "127.0.0.1:13"]
    book = AddressBook(proxies, "paxos", Secret())
    for node, proxy in enumerate(proxies):
        greet(book, proxy, node)
    assert list(map(str, book.lookups)) == proxies


def test_call_ends_while_its_name_is_still_being_looked_up(monkeypatch):
    has_ended = threading.Event()

    def hang(*_, flags, **__):
        if not flags & socket.AI_NUMERICHOST:
            has_ended.wait(PATIENCE_S)
        raise socket.gaierror(socket.EAI_AGAIN, "no answer")

    monkeypatch.setattr(socket, "getaddrinfo", hang)
    with pytest.raises(NotExecuted, match="still being looked up"):
        connect("slow.invalid:1", timeout_s=0.05).call("values")
    has_ended.set()


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("openssl"), reason="openssl is not installed")
def test_asyncio_client_works_over_tls(tmp_path):
    certificate = make_certificate(tmp_path, "trusted")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(certificate)
    context.load_cert_chain(certificate)

    async def add_all(addresses):
        async with connect_async(addresses, ssl=context, timeout_s=PATIENCE_S) as client:
            return await asyncio.gather(*(client.call("add", bytes(100_000)) for _ in range(50)))

    with closing(Servers(tmp_path, f"--certificate={certificate}", f"--ca={certificate}")) as servers:
        assert sorted(asyncio.run(add_all(servers.addresses))) == list(range(1, 51))


@pytest.mark.slow
def test_address_of_any_one_node_is_enough_even_after_it_has_died(tmp_path):
    with closing(Servers(tmp_path)) as servers:
        clients = [connect(address, timeout_s=PATIENCE_S) for address in servers.addresses]
        assert [client.call("add", "before") for client in clients] == [1, 2, 3]
        servers.kill(0)
        assert [client.call("add", "after") for client in clients] == [4, 5, 6]
