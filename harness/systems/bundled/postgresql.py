"""PostgreSQL: the first node is the primary, the others are hot standbys that stream from it. Clients use psycopg."""

from pathlib import Path
from typing import Any, ClassVar

lazy import psycopg

from harness.systems.programs import find_program, search_path
from harness.systems.system import Cluster, Node, Refused, System

PORT = 5432
TABLE = "CREATE TABLE IF NOT EXISTS registers (key text PRIMARY KEY, value text)"
PRIMARY = """[ -f "$1/PG_VERSION" ] || initdb --auth=trust --username=torture --no-instructions --pgdata="$1"
shift; exec postgres "$@" """
STANDBY = """until [ -d "$1" ]; do
  rm -rf "$1.new"
  pg_basebackup --host=$2 --username=torture --checkpoint=fast --write-recovery-conf --pgdata="$1.new" &&
    mv "$1.new" "$1" || sleep 0.3
done
sync "$1/.."; shift 2; exec postgres "$@" """
"""The base backup is renamed into place only once it is complete and synced, so a crash cannot leave a partial copy."""
POSTGRES = find_program("postgres", "/usr/lib/postgresql/*/bin", "/usr/pgsql-*/bin")
FOLDER = str(Path(POSTGRES).resolve().parent) if "/" in POSTGRES else ""
"""The directory of PostgreSQL's programs, which distributions keep off the PATH."""


class PostgreSQL(System):
    name = "postgresql"
    about = "relational database in C, a primary with hot standbys"
    isolated = True
    missing = "apt install postgresql"
    packages = ("psycopg",)
    nodes = 2
    refuses_root = True
    start_timeout_s = 60.0
    recovery_s = 30.0
    failover_s = 0.0
    version_command = (POSTGRES, "--version")
    settings: ClassVar[dict[str, tuple[str, ...]]] = {
        "reads": ("primary", "standby", "fresh-standby"),
        "commit": ("on", "remote_apply", "off"),
    }
    """``reads``: with ``standby`` each client reads at its own node, which may be the primary; with ``fresh-standby``
    all clients read at the last node, once it has replayed its log. ``commit`` sets ``synchronous_commit``; with
    ``remote_apply`` a commit waits for all standbys."""
    minimum_versions: ClassVar[dict[str, str]] = {"commit=remote_apply": "9.6", "reads=fresh-standby": "10.0"}

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        first = cluster.nodes[0]
        data = str(node.folder / "data")
        options = ["-D", data, "-h", node.address, "-p", str(PORT), "-k", ""]
        options += ["-c", f"hba_file={node.folder / 'hba.conf'}"]
        for setting in (f"synchronous_commit={self.setting('commit')}", "shared_buffers=16MB", "max_wal_senders=20"):
            options += ["-c", setting]
        if self.setting("commit") == "remote_apply":
            options += ["-c", f"synchronous_standby_names={len(cluster.nodes) - 1} (*)"]
        if node == first:
            return ["sh", "-c", PRIMARY, "postgresql", data, *options]
        return ["sh", "-c", STANDBY, "postgresql", data, first.address, *options]

    def files(self, node: Node, cluster: Cluster) -> dict[str, str]:
        return {"hba.conf": "host all all all trust\nhost replication all all trust\n"}

    def environment(self, node: Node, cluster: Cluster) -> dict[str, str]:
        return {"PATH": f"{FOLDER}:{search_path()}".lstrip(":"), "LC_ALL": "C.UTF-8"}

    def connect(self, node: Node, cluster: Cluster) -> Client:
        primary = cluster.nodes[0]
        read_from = {"primary": primary, "standby": node, "fresh-standby": cluster.nodes[-1]}[self.setting("reads")]
        return Client(primary.address, read_from.address, fresh=self.setting("reads") == "fresh-standby")

    def ready(self, node: Node, cluster: Cluster) -> bool:
        """A standby is ready only once it runs from its base backup, even if the clients use only the primary."""
        _connected(node.address).close()
        return super().ready(node, cluster)

    def leader(self, cluster: Cluster) -> str | None:
        return cluster.nodes[0].name


class Client:
    """Writes go to the primary.

    A standby serves old values until it has replayed its log; ``fresh`` rejects such a standby.
    """

    def __init__(self, primary: str, read_from: str, *, fresh: bool = False) -> None:
        self._connection = _connected(primary)
        self._connection.execute(TABLE)
        self._reads = self._connection if read_from == primary else _connected(read_from)
        if fresh and self._reads.execute("SELECT pg_last_wal_receive_lsn()").fetchone() == (None,):
            self.close()  # a standby starts streaming only after it has replayed its local log
            raise ConnectionError("the standby has not replayed its log yet")

    def close(self) -> None:
        self._connection.close()
        self._reads.close()

    def read(self, key: str) -> str | None:
        row = self._reads.execute("SELECT value FROM registers WHERE key = %s", [key]).fetchone()
        return None if row is None else row[0]

    def write(self, key: str, value: str) -> None:
        change = "INSERT INTO registers VALUES (%s, %s) ON CONFLICT (key) DO UPDATE SET value = excluded.value"
        self._connection.execute(change, [key, value])


class PrimaryClient(Client):
    """A client of a node that may be the primary.

    A read writes the value back, so a deposed primary cannot answer it.
    """

    def __init__(self, address: str) -> None:
        self._connection = self._reads = _connected(address)
        if self._connection.info.parameter_status("in_hot_standby") == "on":
            self.close()
            raise Refused("it is a standby")
        self._connection.execute(TABLE)

    def read(self, key: str) -> str | None:
        touch = (
            "INSERT INTO registers VALUES (%s) ON CONFLICT (key) DO UPDATE SET value = registers.value RETURNING value"
        )
        value: str | None = self._connection.execute(touch, [key]).fetchone()[0]
        return value


def _connected(address: str) -> Any:
    return psycopg.connect(
        host=address, port=PORT, user="torture", dbname="postgres", autocommit=True, connect_timeout=3
    )
