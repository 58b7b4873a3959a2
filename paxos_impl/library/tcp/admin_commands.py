"""The commands of an operator."""

import argparse
import sys
from collections.abc import Sequence
from pathlib import Path

import msgspec

from paxos_impl.errors import CallError, SetupError
from paxos_impl.library.admin.restoring import restore
from paxos_impl.library.admin.salvage import backup_directory
from paxos_impl.library.admin.status import Status
from paxos_impl.library.tcp.admin import TIMEOUT_S, Admin
from paxos_impl.library.tcp.options import (
    EXIT_FAILED,
    EXIT_USAGE,
    PROGRAM,
    add_cluster_option,
    add_tls_options,
    tls_contexts,
)

EXIT_DEGRADED = 3
EXIT_INTERRUPTED = 130
COMMANDS = {
    "status": "show the leader, the members, their lag and their health",
    "backup": "save a running cluster, or the directories of stopped nodes",
    "restore": "make a node's directory for a new cluster from a backup",
    "add": "make a node that was started with --join a member",
    "remove": "take a node out of the members",
}
_EXIT_CODES = {"healthy": 0, "degraded": EXIT_DEGRADED, "unavailable": EXIT_FAILED}


def make_parser(command: str) -> argparse.ArgumentParser:
    description = COMMANDS[command].capitalize() + "."
    parser = argparse.ArgumentParser(prog=f"{PROGRAM} {command}", description=description, allow_abbrev=False)
    add = parser.add_argument
    if command == "restore":
        add("file", type=Path, help="the backup; use the same one for every node")
        add("--address", required=True, metavar="HOST:PORT", help="this node's address")
        add("--addresses", required=True, metavar="HOST:PORT,...", help="all nodes of the new cluster")
        add("--directory", required=True, type=Path, help="a new or empty directory")
        add_cluster_option(parser)
        return parser
    source = parser.add_mutually_exclusive_group(required=True)
    source.add_argument("--addresses", metavar="HOST:PORT,...", help="one or more nodes of the cluster")
    if command == "backup":
        source.add_argument(
            "--directory", action="append", type=Path, metavar="PATH", help="a stopped node's; repeat it for each one"
        )
        add("file", type=Path, help="where to write the backup")
    elif command == "status":
        add("--json", action="store_true", help="print one JSON object")
        parser.epilog = "Exit codes: " + ", ".join(f"{code} if {health}" for health, code in _EXIT_CODES.items()) + "."
    else:
        add("node", help="its address, or its name, such as r3")
    add("--timeout-s", type=float, default=TIMEOUT_S, metavar="SECONDS", help="default: %(default)g")
    add_cluster_option(parser)
    add_tls_options(parser)
    return parser


def main(command: str, words: Sequence[str]) -> int:
    options = make_parser(command).parse_args(words)
    run = {"status": _status, "backup": _backup, "restore": _restore, "add": _add, "remove": _remove}[command]
    try:
        return run(options)
    except KeyboardInterrupt:
        return EXIT_INTERRUPTED
    except (SetupError, CallError) as error:
        print(f"error: {error}", file=sys.stderr)
        return EXIT_USAGE if isinstance(error, SetupError) else EXIT_FAILED


def _admin(options: argparse.Namespace) -> Admin:
    ssl = tls_contexts(options.certificate, options.key, options.ca).get("peer_ssl")
    return Admin(options.addresses, cluster=options.cluster, ssl=ssl, timeout_s=options.timeout_s)


def _status(options: argparse.Namespace) -> int:
    status = _admin(options).status()
    print(msgspec.json.encode(status).decode() if options.json else format_status(status))
    return _EXIT_CODES[status.health]


def _backup(options: argparse.Namespace) -> int:
    if options.directory:
        slot = backup_directory(options.directory, options.file)
        caveat = "\nUnless these are a majority of the nodes, it may lack the latest commands."
    else:
        slot = _admin(options).backup(options.file)
        caveat = ""
    print(f"Saved the state after slot {slot} in {options.file}.{caveat}")
    return 0


def _restore(options: argparse.Namespace) -> int:
    slot = restore(options.file, options.directory, options.address, options.addresses, cluster=options.cluster)
    print(f"Restored the state after slot {slot} into {options.directory}.")
    return 0


def _add(options: argparse.Namespace) -> int:
    _admin(options).add(options.node)
    print(f"{options.node} is a member.")
    return 0


def _remove(options: argparse.Namespace) -> int:
    _admin(options).remove(options.node)
    print(f"{options.node} is no longer a member. You can stop it.")
    return 0


def format_status(status: Status) -> str:
    rows = [["node", "address", "role", "applied", "lag"]]
    problems = []
    for node in status.nodes:
        role = node.role if node.member else "not a member"
        cells = (node.name, node.address, role, node.applied, node.lag)
        rows.append(["-" if cell is None else str(cell) for cell in cells])
        problems += [f"{node.name if status.members else node.address}: {problem}" for problem in node.problems]
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    table = ["  ".join(map(str.ljust, row, widths, strict=False)).rstrip() for row in rows]
    paragraphs = [[f"{status.health}: {_summary(status)}"], table, problems]
    return "\n\n".join("\n".join(lines) for lines in paragraphs if lines)


def _summary(status: Status) -> str:
    if not status.members:
        return "no node answers"
    answering = sum(node.member and node.role != "unreachable" for node in status.nodes)
    return f"{status.leader or 'no node'} leads, and {answering} of {len(status.members)} members answer"
