"""Makes the directories of a new cluster from a backup."""

import hashlib
import os
import secrets
from collections.abc import Iterable
from contextlib import closing
from pathlib import Path

from paxos_impl.errors import SetupError
from paxos_impl.library.admin.backup_file import read_backup
from paxos_impl.library.admin.contents import first_checkpoint
from paxos_impl.library.founding import NodeRecord, record_cluster
from paxos_impl.library.identity import LOCAL_CLUSTER, DirectoryLock, Identity, make_directory, write_identity
from paxos_impl.library.safety.history import FILE_NAME as HISTORY_NAME
from paxos_impl.library.tcp.addresses import parse_address, parse_addresses
from paxos_impl.library.tcp.client_network import DEFAULT_CLUSTER
from paxos_impl.library.tcp.roster import position_of
from paxos_impl.process.files import DirectoryFiles
from paxos_impl.settings import Settings, make_configs
from paxos_impl.storage.log import Checkpoint, checkpoint_name, frame_in_pieces
from paxos_impl.storage.marker import FIRST_MARKER


def restore(
    file: str | os.PathLike[str],
    directory: str | os.PathLike[str],
    address: str | None = None,
    addresses: str | Iterable[str] | None = None,
    *,
    cluster: str = DEFAULT_CLUSTER,
    nodes: int = 3,
) -> int:
    """Fill an empty directory from a backup, for a new cluster that the nodes of the old one cannot join.

    With ``address`` and ``addresses``, the directory is that node's; restore the same file for each of the others.
    Without them, it is for a ``Cluster`` with that many ``nodes``. Returns the last slot, and raises SetupError.
    """
    root = Path(directory).absolute()
    if address is not None and addresses is not None:
        everyone = [str(one) for one in parse_addresses(addresses)]
        nodes = len(everyone)
    elif address is None and addresses is None:
        everyone = []
        cluster = LOCAL_CLUSTER
    else:
        raise SetupError("restore needs both address and addresses for a node, or neither for a Cluster")
    names = list(make_configs(nodes, False, Settings())[0].names)
    if address is None:
        paths = {name: root / name for name in names}
    else:
        paths = {names[position_of(str(parse_address(address)), everyone)]: root}
    contents, digest = read_backup(Path(file))
    origin = hashlib.sha256(" ".join([digest, *everyone]).encode()).hexdigest()[:16]
    checkpoint = first_checkpoint(contents)
    try:
        make_directory(root)
        with closing(DirectoryLock(root)):
            if any(path.name != "lost+found" for path in root.iterdir()):
                raise SetupError(f"{root} is not empty, and a restore overwrites nothing; use a new directory")
            for path in paths.values():
                _write_files(path, checkpoint, contents.history)
            # Identities come last: a node refuses files without one, so an interrupted restore is never used.
            for name, path in paths.items():
                disk = secrets.token_hex(8)
                write_identity(path, Identity(cluster, name, names, disk, False, 0, origin=origin, addresses=everyone))
        if address is None:
            record_cluster(Path(directory), is_restored=True)
        else:
            NodeRecord(cluster, parse_address(address), parse_addresses(everyone), root).save_restored()
    except OSError as error:
        raise SetupError(f"cannot restore into {root}: {error}; empty it before you try again") from error
    return contents.slot


def _write_files(directory: Path, checkpoint: Checkpoint, history: bytes) -> None:
    make_directory(directory)
    pieces_by_name: dict[str, Iterable[bytes]] = {
        checkpoint_name(1): frame_in_pieces(checkpoint),
        HISTORY_NAME: [history],
        FIRST_MARKER: [],
    }
    with closing(DirectoryFiles(directory)) as files:
        for name, pieces in pieces_by_name.items():
            files.create(name)
            for piece in pieces:
                files.append(name, piece)
            files.sync(name)
        files.sync_directory()
