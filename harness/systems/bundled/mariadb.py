"""MariaDB: one server, accessed through PyMySQL. A counter is read and then written back in one transaction."""

from typing import Any, ClassVar

lazy import pymysql

from harness.systems.system import Cluster, Node, System

PORT = 3306
START = """[ -d "$1/mysql" ] || mariadb-install-db --no-defaults --auth-root-authentication-method=normal \\
  --skip-test-db --datadir="$1" >/dev/null || { rm -rf "$1"; exit 1; }
shift; exec mariadbd "$@" """
OPEN = """\
CREATE USER IF NOT EXISTS torture;
GRANT ALL ON *.* TO torture;
CREATE DATABASE IF NOT EXISTS torture;
CREATE TABLE IF NOT EXISTS torture.counters (name varchar(50) PRIMARY KEY, number bigint);
INSERT IGNORE INTO torture.counters VALUES ('counter', 0);
"""
"""The init file, which needs one statement per line. It creates the counter."""


class MariaDB(System):
    name = "mariadb"
    about = "relational database in C++, one server"
    isolated = True
    missing = "apt install mariadb-server"
    packages = ("pymysql",)
    nodes = 1
    refuses_root = True
    start_timeout_s = 90.0
    recovery_s = 30.0
    version_command = ("mariadbd", "--version")
    settings: ClassVar[dict[str, tuple[str, ...]]] = {"isolation": ("REPEATABLE-READ", "SERIALIZABLE")}

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        data = str(node.folder / "data")
        options = ["--no-defaults", f"--datadir={data}"]
        options += [f"--bind-address={node.address}", f"--port={PORT}"]
        options += [f"--socket=/tmp/{node.name}.sock", f"--transaction-isolation={self.setting('isolation')}"]
        options += [f"--init-file={node.folder / 'open.sql'}", "--innodb-buffer-pool-size=64M", "--skip-name-resolve"]
        options += ["--innodb-use-native-aio=0"]
        return ["sh", "-c", START, "mariadb", data, *options]

    def files(self, node: Node, cluster: Cluster) -> dict[str, str]:
        return {"open.sql": OPEN}

    def connect(self, node: Node, cluster: Cluster) -> Client:
        return Client(node.address)


class Client:
    def __init__(self, address: str) -> None:
        self._connection: Any = pymysql.connect(
            host=address,
            port=PORT,
            user="torture",
            database="torture",
            connect_timeout=3,
            read_timeout=5,
            autocommit=True,
            ssl_disabled=True,  # otherwise each connection loads all of the machine's certificates
        )

    def close(self) -> None:
        self._connection.close()

    def count(self, key: str) -> int:
        return int(self._execute("SELECT number FROM counters WHERE name = %s", key)[0][0])

    def increment(self, key: str, by: int) -> None:
        """Read, add, write and commit, as applications do."""
        self._connection.begin()
        self._execute("UPDATE counters SET number = %s WHERE name = %s", self.count(key) + by, key)
        self._connection.commit()

    def _execute(self, statement: str, *values: Any) -> Any:
        with self._connection.cursor() as cursor:
            cursor.execute(statement, values)
            return cursor.fetchall()
