"""The command that runs one node."""

import argparse
import importlib
import runpy
import signal
import ssl
import sys
from collections.abc import Callable, Sequence
from pathlib import Path

from paxos_impl.errors import NodeFailed, SetupError
from paxos_impl.process.tcp.client_network import DEFAULT_CLUSTER
from paxos_impl.process.tcp.server import serve
from paxos_impl.settings import Settings
from paxos_impl.state_machine import StateMachine

EXIT_FAILED = 1
EXIT_USAGE = 2


def make_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="python -m paxos_impl", description="Run one node of a replicated state machine.", allow_abbrev=False
    )
    add = parser.add_argument
    add(
        "machine",
        nargs="?",
        default="paxos_impl:KeyValueStore",
        help="your state machine, as FILE.py:CLASS or MODULE:CLASS (default: the key-value store)",
    )
    add("--address", required=True, metavar="HOST:PORT", help="this node's address")
    add("--addresses", required=True, metavar="HOST:PORT,...", help="all nodes, in the same order on every node")
    add("--directory", required=True, type=Path, help="where this node keeps its log")
    add("--cluster", default=DEFAULT_CLUSTER, metavar="NAME", help="nodes and clients with another name are refused")
    add("--listen", metavar="HOST:PORT", help="listen here instead of on --address")
    add("--rejoin", action="store_true", help="if the directory is empty, this node has lost its data")
    add("--certificate", type=Path, metavar="FILE", help="use TLS, with this certificate")
    add("--key", type=Path, metavar="FILE", help="the certificate's private key")
    add("--ca", type=Path, metavar="FILE", help="accept only nodes and clients with a certificate from this authority")
    defaults = Settings()
    add("--election-timeout-s", type=float, default=defaults.election_timeout_s, metavar="SECONDS")
    add("--heartbeat-s", type=float, default=defaults.heartbeat_s, metavar="SECONDS")
    add("--snapshot-every", type=int, default=defaults.snapshot_every, metavar="SLOTS")
    return parser


def load_machine(name: str) -> Callable[[], StateMachine]:
    """Raises SetupError."""
    source, _, class_name = name.rpartition(":")
    if not source or not class_name.isidentifier():
        raise SetupError(f"{name!r} does not name a state machine; write FILE.py:CLASS or MODULE:CLASS")
    try:
        if source.endswith(".py"):
            sys.path.insert(0, str(Path(source).absolute().parent))
            machine = runpy.run_path(source, run_name=Path(source).stem).get(class_name)
        else:
            machine = getattr(importlib.import_module(source), class_name, None)
    except Exception as error:
        raise SetupError(f"cannot load {source}: {type(error).__name__}: {error}") from error
    if not callable(machine):
        raise SetupError(f"{source} has no class {class_name}")
    return machine  # type: ignore[no-any-return]


def tls_contexts(certificate: Path | None, key: Path | None, ca: Path | None) -> dict[str, ssl.SSLContext]:
    """Contexts for mutual TLS, as arguments of ``serve``. Raises SetupError."""
    if certificate is None and key is None and ca is None:
        return {}
    if certificate is None or ca is None:
        raise SetupError("TLS needs --certificate and --ca, and --key unless the certificate's file has the key")
    contexts = {"ssl": ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), "peer_ssl": ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)}
    for context in contexts.values():
        context.verify_mode = ssl.CERT_REQUIRED
        try:
            context.load_verify_locations(ca)
            context.load_cert_chain(certificate, key)
        except OSError as error:
            files = ", ".join(str(path) for path in (certificate, key, ca) if path)
            raise SetupError(f"cannot load the files for TLS ({files}): {error}") from error
    return contexts


def main(words: Sequence[str] | None = None) -> int:
    options = make_parser().parse_args(words)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    try:
        contexts = tls_contexts(options.certificate, options.key, options.ca)
        serve(
            load_machine(options.machine),
            options.address,
            options.addresses,
            options.directory,
            cluster=options.cluster,
            listen=options.listen,
            rejoin=options.rejoin,
            ssl=contexts.get("ssl"),
            peer_ssl=contexts.get("peer_ssl"),
            settings=Settings(options.election_timeout_s, options.heartbeat_s, options.snapshot_every),
        )
    except KeyboardInterrupt:
        return 0
    except SetupError as error:
        print(f"error: {error}", file=sys.stderr)
        return EXIT_USAGE
    except NodeFailed:
        return EXIT_FAILED  # the event loop has printed the reason
