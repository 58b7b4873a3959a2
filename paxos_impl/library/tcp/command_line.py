"""The command that runs one node."""

import argparse
import signal
import sys
from collections.abc import Sequence
from pathlib import Path

from paxos_impl.errors import NodeFailed, SetupError
from paxos_impl.library.tcp import admin_commands
from paxos_impl.library.tcp.credentials import Secret
from paxos_impl.library.tcp.machine_loader import load_machine
from paxos_impl.library.tcp.options import (
    EXIT_FAILED,
    EXIT_USAGE,
    PROGRAM,
    add_cluster_option,
    add_tls_options,
    tls_contexts,
)
from paxos_impl.library.tcp.server import init_directory, serve
from paxos_impl.settings import Settings


def make_parser() -> argparse.ArgumentParser:
    commands = [f"  {name:<9}{purpose}" for name, purpose in admin_commands.COMMANDS.items()]
    parser = argparse.ArgumentParser(
        prog=PROGRAM,
        description="Run one node of a replicated state machine.",
        epilog="\n".join([f"other commands ({PROGRAM} COMMAND --help):", *commands]),
        formatter_class=argparse.RawDescriptionHelpFormatter,
        allow_abbrev=False,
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
    add_cluster_option(parser)
    add("--listen", metavar="HOST:PORT", help="listen here instead of on --address")
    add("--init", action="store_true", help="only prepare the directory for a new cluster, and exit")
    add("--rejoin", action="store_true", help="if the directory is empty, this node has lost its data")
    add("--join", action="store_true", help="this is a new node for the running cluster at --addresses")
    add_tls_options(parser)
    defaults = Settings()
    add("--election-timeout-s", type=float, default=defaults.election_timeout_s, metavar="SECONDS")
    add("--heartbeat-s", type=float, default=defaults.heartbeat_s, metavar="SECONDS")
    add("--snapshot-every", type=int, default=defaults.snapshot_every, metavar="SLOTS")
    parser.add_argument(
        "--accept-replay", metavar="CODE", default="", help="let the code that a refusal has named change history"
    )
    return parser


def _init(options: argparse.Namespace) -> int:
    if options.join or options.rejoin:
        raise SetupError("--init founds a new cluster, and --join and --rejoin are for a running one; give only one")
    if options.certificate is None:
        Secret().establish()  # so that it can be copied to the other machines before any node starts
    init_directory(options.address, options.addresses, options.directory, cluster=options.cluster)
    print(f"Prepared {options.directory} for a new cluster. Start the node without --init.")
    return 0


def main(words: Sequence[str] | None = None) -> int:
    words = sys.argv[1:] if words is None else words
    if words and words[0] in admin_commands.COMMANDS:
        return admin_commands.main(words[0], words[1:])
    options = make_parser().parse_args(words)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    try:
        if options.init:
            return _init(options)
        contexts = tls_contexts(options.certificate, options.key, options.ca)
        serve(
            load_machine(options.machine),
            options.address,
            options.addresses,
            options.directory,
            cluster=options.cluster,
            listen=options.listen,
            rejoin=options.rejoin,
            join=options.join,
            ssl=contexts.get("ssl"),
            peer_ssl=contexts.get("peer_ssl"),
            settings=Settings(
                options.election_timeout_s, options.heartbeat_s, options.snapshot_every, options.accept_replay
            ),
        )
    except KeyboardInterrupt:
        return 0
    except SetupError as error:
        print(f"error: {error}", file=sys.stderr)
        return EXIT_USAGE
    except NodeFailed:
        return EXIT_FAILED  # the event loop has printed the reason
