"""Nodes that use multicast and a shared localhost. Both backends run them, so Linux checks the simulation.

``neighbours.py serve N`` answers on n1 and n2, and ``neighbours.py CHECK…`` runs on n3 and prints "ok".
"""

import select
import socket
import sys
import time
from socket import IPPROTO_IP, SOCK_DGRAM, SOL_SOCKET

GROUP = ("239.1.2.3", 6000)
ON_LOCALHOST, ON_HOST_NAME, ON_WILDCARD = 7000, 7100, 7200
"""Each server adds its number to these ports."""
EVERYONE = 7300
HANG_S = 60


def udp(address=("", 0)):
    sock = socket.socket(type=SOCK_DGRAM)
    sock.settimeout(HANG_S)
    sock.setsockopt(SOL_SOCKET, socket.SO_BROADCAST, 1)
    sock.bind(address)
    return sock


def member():
    sock = udp(("", GROUP[1]))
    sock.setsockopt(IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, socket.inet_aton(GROUP[0]) + bytes(4))
    return sock


def serve(number):
    """Each answer has the server's number, the size of the question, the asker's address, and an ephemeral port."""
    hosts = {"localhost": ON_LOCALHOST, socket.gethostname(): ON_HOST_NAME, "": ON_WILDCARD}
    addresses = [("", EVERYONE), *((host, port + number) for host, port in hosts.items())]
    sockets = [udp(), member(), *map(udp, addresses), *map(socket.create_server, addresses)]
    ephemeral = sockets[0].getsockname()[1]
    print("ok", flush=True)
    while True:
        for sock in select.select(sockets, [], [])[0]:
            if sock.type == SOCK_DGRAM:
                question, peer = sock.recvfrom(1 << 16)
                sock.sendto(f"{number} {len(question)} {peer[0]} {ephemeral}".encode(), peer)
            else:
                connection, peer = sock.accept()
                with connection, connection.makefile("rb") as file:
                    connection.sendall(f"{number} {len(file.read())} {peer[0]} {ephemeral}".encode())


def ask_udp(address, size=1):
    sock = udp()
    sock.connect(address)  # so the answer must come from this very address
    sock.send(bytes(size))
    return sock.recv(99).decode().split()


def ask_tcp(address, size=1):
    with socket.create_connection(address, HANG_S) as sock:
        sock.sendall(bytes(size))
        sock.shutdown(socket.SHUT_WR)
        return sock.makefile().read().split()


def is_refused(ask, address):
    try:
        ask(address)
    except ConnectionRefusedError:
        return True
    return False


def answers(sock, count):
    """The numbers of the servers that answer. There must be no further answer."""
    numbers = sorted(int(sock.recv(99).split()[0]) for _ in range(count))
    time.sleep(0.05)
    assert not select.select([sock], [], [], 0)[0]
    return numbers


def groups():
    own, sender = member(), udp()
    for ip in (GROUP[0], "255.255.255.255", "10.77.0.255"):
        sender.sendto(bytes(65_507), (ip, GROUP[1]))
        assert answers(sender, 2) == [1, 2]
        assert own.recvfrom(9)[1] == ("10.77.0.3", sender.getsockname()[1])
    sender.setsockopt(IPPROTO_IP, socket.IP_MULTICAST_LOOP, 0)
    sender.sendto(b"no members", ("239.9.9.9", GROUP[1]))
    sender.sendto(b"no loop", GROUP)
    assert answers(sender, 2) == [1, 2]
    assert answers(own, 0) == []


def separate_machines():
    assert is_refused(ask_tcp, ("127.0.0.1", ON_LOCALHOST + 1))
    own, sender = member(), udp()
    sender.setsockopt(IPPROTO_IP, socket.IP_MULTICAST_TTL, 0)
    sender.sendto(b"stays", GROUP)
    assert own.recv(9) == b"stays"
    assert answers(sender, 0) == []


def one_machine():
    first_port = str(udp().getsockname()[1])
    for ask, size in ((ask_udp, 65_507), (ask_tcp, 500_000)):
        for host, port in (("localhost", ON_LOCALHOST), ("0.0.0.0", ON_LOCALHOST), ("127.0.0.1", ON_WILDCARD)):
            assert ask((host, port + 2), size)[:3] == ["2", str(size), "127.0.0.1"]
        assert ask((socket.gethostname(), ON_HOST_NAME + 1), size)[:3] == ["1", str(size), "10.77.0.1"]
        assert is_refused(ask, ("127.0.0.1", ON_LOCALHOST + 3))
        assert is_refused(ask, ("127.0.0.2", ON_LOCALHOST + 1))
    ephemeral = [ask_udp(("localhost", ON_LOCALHOST + number))[3] for number in (1, 2)]
    assert len({first_port, *ephemeral}) == 3
    assert [ask_udp(("localhost", int(port)))[0] for port in ephemeral] == ["1", "2"]


def groups_of_one_machine():
    """A TTL of 0 and the loopback's broadcast address both mean "this machine"."""
    own, sender = member(), udp()
    sender.setsockopt(IPPROTO_IP, socket.IP_MULTICAST_TTL, 0)
    for ip in (GROUP[0], "127.255.255.255"):
        sender.sendto(b"here", (ip, GROUP[1]))
        assert answers(sender, 2) == [1, 2]
        assert own.recv(9) == b"here"
        assert answers(own, 0) == []


def node_addresses():
    for ask in (ask_udp, ask_tcp):
        assert ask(("n2", EVERYONE))[:3] == ["2", "1", "10.77.0.3"]
        assert is_refused(ask, ("n3", EVERYONE))
    own = udp(("", EVERYONE))
    for host in ("n3", "localhost"):
        udp().sendto(b"own", (host, EVERYONE))
        assert own.recv(9) == b"own"


def sends_to_ipv6_loopback():
    socket.socket(socket.AF_INET6, SOCK_DGRAM).sendto(b"?", ("::1", ON_LOCALHOST + 1))
    serve(3)


def n1_is_cut_off():
    sender = udp()
    for address in (GROUP, ("localhost", ON_LOCALHOST + 1), ("localhost", ON_LOCALHOST + 2)):
        sender.sendto(b"?", address)
    assert answers(sender, 2) == [2, 2]


def n1_is_dead():
    assert is_refused(ask_tcp, ("localhost", ON_LOCALHOST + 1))
    assert is_refused(ask_udp, ("localhost", ON_LOCALHOST + 1))


def n1_is_back():
    assert ask_tcp(("localhost", ON_LOCALHOST + 1))[0] == "1"


if __name__ == "__main__":
    if sys.argv[1] == "serve":
        serve(int(sys.argv[2]))
    for check in sys.argv[1:]:
        globals()[check]()
    print("ok", flush=True)
