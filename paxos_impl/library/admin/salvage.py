"""Makes a backup from the directories of stopped nodes, without changing them.

The last acknowledged commands are only votes in the logs. As in phase 1 of Paxos, a slot that no log knows as chosen
gets the vote with the highest ballot. With the directories of a majority, that includes every acknowledged command.
"""

import os
from collections.abc import Iterable
from contextlib import ExitStack, closing
from itertools import combinations
from pathlib import Path

from msgspec.structs import replace

from paxos_impl.errors import SetupError
from paxos_impl.learning.chosen import read_chosen
from paxos_impl.library.admin.backup_file import write_backup
from paxos_impl.library.admin.contents import Contents
from paxos_impl.library.identity import FILE_NAME, LOCAL_CLUSTER, DirectoryLock, Identity, are_strangers, read_identity
from paxos_impl.library.safety.history import History
from paxos_impl.library.safety.replay import ReadOnlyFiles
from paxos_impl.messages import Ballot, Value
from paxos_impl.storage.log import AnyRecord, Checkpoint, ChosenRecord, Log, StorageFault, VoteRecord

PathName = str | os.PathLike[str]


def backup_directory(directory: PathName | Iterable[PathName], file: PathName) -> int:
    """Make a backup from the directory of a closed ``Cluster``, or from those of one or more stopped nodes.

    Fewer than a majority of the nodes may lack acknowledged commands. Returns the last slot in the backup, and raises
    SetupError.
    """
    given = [directory] if isinstance(directory, str | os.PathLike) else list(directory)
    try:
        identities = _find_nodes([Path(one).resolve() for one in given])
        clusters = {path.parent for path, identity in identities.items() if identity.cluster == LOCAL_CLUSTER}
        with ExitStack() as locks:
            for path in {*identities, *clusters}:
                locks.enter_context(closing(DirectoryLock(path)))
            logs = [_read_log(path) for path in identities]
            history = max(map(_read_history, identities), key=lambda one: max(one.results, default=0))
    except OSError as error:
        raise SetupError(f"cannot read {error.filename}: {error.strerror}") from error
    founders = len(next(iter(identities.values())).agents)
    contents = _merge(founders, logs)
    if not contents.slot:
        raise SetupError(f"there are no commands in {', '.join(map(str, given))}; use another node's directory")
    write_backup(Path(file), replace(contents, history=history.excerpt(contents.slot)))
    return contents.slot


def _find_nodes(directories: list[Path]) -> dict[Path, Identity]:
    identities: dict[Path, Identity] = {}
    for directory in directories:
        paths = [directory] if (directory / FILE_NAME).exists() else sorted(directory.iterdir())
        found = {path: identity for path in paths if (identity := read_identity(path))}
        if not found:
            raise SetupError(f"{directory} is not the directory of a node or of a Cluster")
        if not all(identity.agent.startswith("r") for identity in found.values()):
            raise SetupError(f"{directory} has separate roles, which have no backups; copy the whole closed cluster")
        identities |= found
    if not identities:
        raise SetupError("the list of directories is empty")
    for (path, one), (other_path, other) in combinations(identities.items(), 2):
        is_named_alike = (one.cluster, one.agents) == (other.cluster, other.agents) and _have_one_origin(one, other)
        if not is_named_alike or are_strangers(one.founding_disks(), other.founding_disks()):
            raise SetupError(f"{path} and {other_path} belong to different clusters; leave one of them out")
    return identities


def _have_one_origin(one: Identity, other: Identity) -> bool:
    """A replaced directory of a ``Cluster`` does not learn its origin, but its peers know its disk."""
    for node, witness in ((one, other), (other, one)):
        if node.origin is None and witness.peer_disks.get(node.agent) == node.disk:
            return True
    return (one.origin or "") == (other.origin or "")


def _read_log(directory: Path) -> tuple[Checkpoint, list[AnyRecord]]:
    try:
        return Log(ReadOnlyFiles(directory)).recover()
    except StorageFault as error:
        what, _, _ = str(error).partition(";")
        raise SetupError(f"in {directory}, {what}; use only the other nodes' directories") from error


def _read_history(directory: Path) -> History:
    history = History(ReadOnlyFiles(directory))
    history.read()
    return history


def _merge(founders: int, logs: list[tuple[Checkpoint, list[AnyRecord]]]) -> Contents:
    votes: list[tuple[int, Ballot, Value]] = []
    chosen: dict[int, Value] = {}
    for checkpoint, records in logs:
        votes += checkpoint.votes
        votes += [(one.slot, one.ballot, one.value) for one in records if isinstance(one, VoteRecord)]
        commit, recovered = read_chosen(checkpoint, records)
        chosen |= {slot: value for slot, value in recovered.items() if slot <= commit}
        chosen |= dict(checkpoint.chosen)
        chosen |= {one.slot: one.value for one in records if isinstance(one, ChosenRecord)}
    votes.sort(key=lambda vote: vote[:2])
    by_slot = {slot: value for slot, _, value in votes} | chosen
    newest = max((checkpoint for checkpoint, _ in logs), key=lambda checkpoint: checkpoint.slot)
    values: list[Value] = []
    while (slot := newest.slot + len(values) + 1) in by_slot:
        values.append(by_slot[slot])
    return Contents(founders, newest.slot, newest.state, values)
