"""Multi-Paxos as a library: implement a ``StateMachine``, and run it with ``Cluster`` or ``serve``.

To read the protocol, start with ``acceptor``, ``proposing.phases``, ``proposer`` and ``learner``.
``docs/internals/paxos-code.md`` describes the other packages, and maps the rules of the papers to the code.

Only ``library``, ``process`` and ``ipc`` read a clock, create random numbers, or open a socket or file;
``tests/paxos_impl`` verifies that.

Size limits
-----------
Keys and values hold at most 65,536 bytes.
A heartbeat waits behind the node's other work, so each step of that work is bounded:

* Proposals in flight are limited to 256 kB, and are resent 64 kB at a time.
* A peer gets at most eight pages of promises, chosen values or a snapshot per request.
* A snapshot is encoded and written in pieces of 256 kB. Compacted values are freed a few at a time.
* With separate roles, phase 1 covers only the slots that no live learner has applied.
* A multi-key command that reads lists of over 16 million characters is executed, but returns no result.
* Of the results over 256 bytes, only the newest 4 MB are kept for retries. A retry of an older command ends as unknown.

Three steps still grow with the state: loading a snapshot (about 1 s per million keys), resizing the store's dictionary
(0.2 s at 1.4 million keys), and scanning the votes for a Prepare (0.1 s for 300,000).
"""

lazy from paxos_impl.errors import (
    CallError,
    CommandFailed,
    NodeFailed,
    NotExecuted,
    OutcomeUnknown,
    PaxosError,
    SetupError,
)
lazy from paxos_impl.library.admin.restoring import restore
lazy from paxos_impl.library.admin.salvage import backup_directory
lazy from paxos_impl.library.clients.asynchronous import AsyncClient
lazy from paxos_impl.library.clients.blocking import Client
lazy from paxos_impl.library.cluster import Cluster
lazy from paxos_impl.library.tcp.admin import Admin
lazy from paxos_impl.library.tcp.connecting import connect, connect_async
lazy from paxos_impl.library.tcp.server import init_directory, serve
lazy from paxos_impl.settings import Settings
lazy from paxos_impl.state.kv import KeyValueStore
lazy from paxos_impl.state_machine import StateMachine, read_only

__all__ = [
    "Admin",
    "AsyncClient",
    "CallError",
    "Client",
    "Cluster",
    "CommandFailed",
    "KeyValueStore",
    "NodeFailed",
    "NotExecuted",
    "OutcomeUnknown",
    "PaxosError",
    "Settings",
    "SetupError",
    "StateMachine",
    "backup_directory",
    "connect",
    "connect_async",
    "init_directory",
    "read_only",
    "restore",
    "serve",
]
