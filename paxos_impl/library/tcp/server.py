"""Runs one node of a cluster on a TCP address."""

import os
import random
import socket
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from pathlib import Path
from ssl import CERT_NONE, CERT_REQUIRED, SSLContext
from typing import NoReturn, cast

from msgspec.structs import replace

from paxos_impl.errors import NodeFailed, SetupError
from paxos_impl.library.admin.desk import operated
from paxos_impl.library.descriptors import once_released
from paxos_impl.library.founding import NodeRecord, check_parent
from paxos_impl.library.identity import (
    DirectoryLock,
    begin_incarnation,
    make_directory,
    open_identity,
    read_identity,
    skip_incarnations,
)
from paxos_impl.library.safety.code import Program
from paxos_impl.library.safety.parts import make_parts
from paxos_impl.library.safety.replay import check_directory
from paxos_impl.library.safety.signals import DeferredSignals
from paxos_impl.library.tcp.addresses import Address, parse_address, parse_addresses
from paxos_impl.library.tcp.admin import Newcomer
from paxos_impl.library.tcp.admission import Admission, ClockBehind
from paxos_impl.library.tcp.client_network import DEFAULT_CLUSTER
from paxos_impl.library.tcp.credentials import Secret, credentials_of
from paxos_impl.library.tcp.node_network import CONNECTIONS_MAX, NodeNetwork
from paxos_impl.library.tcp.roster import Roster, position_of, roster_at_restart, roster_of_joined
from paxos_impl.library.tcp.wiring import Wiring, extend_config
from paxos_impl.process.agent_process import run_node
from paxos_impl.process.monitor import LOG_LINES, Monitor
from paxos_impl.settings import Settings, make_configs
from paxos_impl.state_machine import StateMachine

CLUSTER_NAME_LENGTH_MAX = 80
_INQUIRY_S = 2.0
_PROGRESS_LINES = {
    "leader": "is now the leader, with ballot {ballot}",
    "step_down": "is no longer a leader or candidate: {extra}",
    "members": "knows that the members from slot {slot} on are the nodes {extra}",
    "snapshot": "took a snapshot of slot {slot}",
    "installed": "installed a snapshot of slot {slot}",
    "memory_lost": LOG_LINES["memory_lost"] + ". If this cluster has never run, no member can readmit it: "
    "empty the directories, and run each node's command once with --init",
}


def serve(
    machine: Callable[[], StateMachine],
    address: str,
    addresses: str | Iterable[str],
    directory: str | os.PathLike[str],
    *,
    cluster: str = DEFAULT_CLUSTER,
    listen: str | None = None,
    rejoin: bool = False,
    ssl: SSLContext | None = None,
    peer_ssl: SSLContext | None = None,
    settings: Settings | None = None,
    join: bool = False,
    secret: str | None = None,
) -> NoReturn:
    """Run the node at ``address`` in this process, until the process is killed or interrupted.

    Give every node the same ``addresses``, in the same order. The node listens only on ``listen``, by default its
    address. With ``rejoin``, an empty ``directory`` means that the node has lost its data, so it votes only after the
    others have readmitted it. Otherwise an empty directory needs ``init_directory``, except at the first start of a
    cluster on the loopback interface.

    The node serves only those who hold its ``secret``: by default ``$PAXOS_SECRET``, or else ``~/.paxos_impl/secret``,
    which it creates. The secret also encrypts all traffic. Certificates can replace it: ``ssl`` is the context for
    accepting connections, and ``peer_ssl`` that for making them.

    With ``join``, a node with an empty directory asks the running cluster at ``addresses`` for its number, and copies
    the state. At a new address, it becomes a member through ``Admin.add``.

    Raises SetupError if it cannot start, and NodeFailed if it must stop.
    """
    own = parse_address(address)
    everyone = parse_addresses(addresses)
    _check_arguments(len(everyone) > 1 or join, cluster, ssl, peer_ssl)
    accepting = credentials_of(ssl, secret)
    parts = make_parts(machine, settings)
    code = cast("Program", parts.store).code
    path = Path(directory).absolute()
    if join or rejoin:
        with _using(path):
            check_parent(path)
    newcomer = Newcomer(map(str, everyone), cluster=cluster, ssl=peer_ssl, secret=secret) if join else None
    given = [str(one) for one in everyone]
    roster = _find_roster(str(own), given, path, newcomer)
    everyone = [parse_address(one) for one in roster.addresses]
    node = position_of(str(own), roster.addresses)
    config = replace(make_configs(roster.founders, False, settings or Settings())[0], node=node)
    founders = list(config.names)
    extend_config(config, len(everyone))
    name = config.names[node]
    where = parse_address(listen) if listen else own
    record = NodeRecord(cluster, own, everyone, path)
    with _using(path):
        if not (rejoin or join or read_identity(path)):
            record.check_may_found()
    if isinstance(accepting, Secret):
        accepting.establish()
    calling = peer_ssl or accepting
    peers = Newcomer(roster.addresses, cluster=cluster, ssl=peer_ssl, secret=secret, timeout_s=_INQUIRY_S)
    with ExitStack() as cleanup:
        listener = cleanup.enter_context(_listen(where))
        with _using(path):
            make_directory(path)
            cleanup.enter_context(closing(DirectoryLock(path)))
            identity = open_identity(path, cluster, name, founders, rejoin or roster.has_served)
            check_directory(parts, config, path, (), partial(peers.majority_runs, code.digest))
        record.save()
        if not identity.addresses:
            identity.addresses = roster.addresses
            identity.aliases = [one for one in given if one not in roster.addresses]
        if identity.origin is None and not identity.starts:
            # In milliseconds, the starts of a replaced directory cannot catch up with those of this one.
            identity.incarnation = time.time_ns() // 1_000_000
        signals = DeferredSignals()
        if not code.is_built_in:
            cleanup.enter_context(signals)
        while True:
            with _using(path):
                incarnation = begin_incarnation(path, identity)
            admission = Admission(node, everyone, identity, path, code.names, code.digest)
            wiring = Wiring(admission)
            monitor = _ServerMonitor(name, where, wiring.on_ready, signals)
            timeout_s = config.election_timeout_ns / 1e9
            network = NodeNetwork(listener, everyone, admission, monitor.log, accepting, calling, timeout_s)
            with closing(network):
                wired = operated(parts, partial(wiring.connect, network))
                run_node(config, incarnation, path, network, monitor, random.Random().random, wired)
            if not isinstance(monitor.error, ClockBehind):
                raise NodeFailed(f"{name} has stopped: {monitor.error}") from monitor.error
            with _using(path):
                skip_incarnations(path, identity, monitor.error.incarnation)


def init_directory(
    address: str, addresses: str | Iterable[str], directory: str | os.PathLike[str], *, cluster: str = DEFAULT_CLUSTER
) -> None:
    """Prepare the empty ``directory`` of one node of a new cluster, for ``serve`` with the same arguments.

    Call it once for each node. Never call it at every start, or a lost directory would pass for a new one.
    Raises SetupError.
    """
    own = parse_address(address)
    everyone = parse_addresses(addresses)
    _check_arguments(False, cluster, None, None)
    node = position_of(str(own), [str(one) for one in everyone])
    names = list(make_configs(len(everyone), False, Settings())[0].names)
    path = Path(directory).absolute()
    with _using(path):
        make_directory(path)
        with closing(DirectoryLock(path)):
            if identity := read_identity(path):
                raise SetupError(f"{path} already holds {identity.agent}; start it without --init")
            open_identity(path, cluster, names[node], names, rejoin=False)
        NodeRecord(cluster, own, everyone, path).save()


@contextmanager
def _using(directory: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise SetupError(f"cannot use the directory {directory}: {error}") from error


def _find_roster(own: str, given: list[str], directory: Path, newcomer: Newcomer | None) -> Roster:
    with _using(directory):
        identity = read_identity(directory)
    if newcomer is None:
        return roster_at_restart(identity, given) if identity else Roster(len(given), given)
    if identity and identity.addresses:
        roster = roster_of_joined(identity, given)
        if own not in roster.addresses:
            raise SetupError(f"{directory} belongs to {identity.agent}, at another address; join with an empty one")
        return roster
    return newcomer.enrol(own)


def _check_arguments(has_peers: bool, cluster: str, ssl: SSLContext | None, peer_ssl: SSLContext | None) -> None:
    if not 0 < len(cluster) <= CLUSTER_NAME_LENGTH_MAX or not cluster.isprintable():
        raise SetupError(f"a cluster's name has 1 to {CLUSTER_NAME_LENGTH_MAX} printable characters")
    if (ssl is None) != (peer_ssl is None) and has_peers:
        raise SetupError(
            "TLS needs both ssl, a server's context, and peer_ssl, a client's context for calling the peers"
        )
    accepts_anyone = isinstance(ssl, SSLContext) and ssl.verify_mode != CERT_REQUIRED
    calls_anyone = isinstance(peer_ssl, SSLContext) and peer_ssl.verify_mode == CERT_NONE
    if accepts_anyone or calls_anyone:
        raise SetupError("a node serves only holders of a certificate; give its contexts verify_mode = CERT_REQUIRED")


def _listen(address: Address) -> socket.socket:
    try:
        (family, target), *_ = address.resolve()
        return once_released(partial(socket.create_server, target, family=family, backlog=CONNECTIONS_MAX))
    except OSError as error:
        raise SetupError(f"cannot listen on {address}: {error.strerror or error}") from error


class _ServerMonitor(Monitor):
    def __init__(self, name: str, address: Address, on_ready: Callable[[], None], signals: DeferredSignals) -> None:
        super().__init__(name)
        self.error: Exception | None = None
        self._address = address
        self._on_ready = on_ready
        self._signals = signals
        self.log_lines = self.log_lines | _PROGRESS_LINES

    def on_ready(self) -> None:
        self._on_ready()
        self.log(f"is listening on {self._address}")

    def on_idle(self) -> None:
        if self._signals.pending:
            self._signals.deliver()

    def on_exit(self, code: int, error: Exception | None) -> int:
        self.error = error
        return code
