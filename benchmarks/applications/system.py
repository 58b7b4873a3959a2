"""A mail service for each library: ``--system benchmarks/applications/system.py:Rq --set release=buggy``."""

import json
import sys
from contextlib import closing
from http import HTTPStatus
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

from benchmarks.applications.libraries import LIBRARIES, folder_of
from harness import Specification, System, key, operation, unique
from harness.systems.system import Cluster, Node

PROGRAMS = Path(__file__).with_name("programs")
MARIADB = ("--no-defaults", "--innodb-log-file-size=4M", "--innodb-buffer-pool-size=16M", "--skip-name-resolve")


class Inbox(Specification):
    def __init__(self) -> None:
        self.letters: set[str] = set()

    @operation(user=key(), letter=unique())
    def send(self, user: str, letter: str) -> None:
        self.letters.add(letter)

    @operation(user=key(), stale=True)
    def inbox(self, user: str) -> set[str]:
        return self.letters


class Client:
    def __init__(self, address: str) -> None:
        self._address = address

    def send(self, user: str, letter: str) -> None:
        self._call(f"/send/{user}/{letter}")

    def inbox(self, user: str) -> Any:
        return self._call(f"/inbox/{user}")

    def _call(self, path: str) -> Any:
        with closing(HTTPConnection(self._address, 8000, timeout=5)) as connection:
            connection.request("POST", path)
            reply = connection.getresponse()
            if reply.status != HTTPStatus.OK:
                raise OSError(reply.read().decode())
            return json.load(reply)


class Mail(System):
    """A subclass is named after its library."""

    library: str
    client_roles = ("web",)
    workload = Inbox
    refuses_root = True

    def __init_subclass__(cls) -> None:
        super().__init_subclass__()
        cls.library = cls.__name__.lower()
        library = LIBRARIES[cls.library]
        workers = {"worker": 1} if library.has_worker else {}
        cls.roles = {"web": 2, **workers, **dict.fromkeys(library.services, 1)}
        cls.trusted = library.services
        cls.recovery_s = library.recovery_s
        cls.settings = {"release": tuple(library.releases)}

    def prepare(self, node: Node, cluster: Cluster) -> list[list[str]]:
        commands = {
            "postgres": [
                ["initdb", "--username=mail", "db"],
                ["sh", "-c", "echo host all all all trust >db/pg_hba.conf"],
            ],
            "mariadb": [["mariadb-install-db", *MARIADB, f"--datadir={node.folder}/db"]],
        }
        return commands.get(node.role, [])

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        services = {
            "redis": ["redis-server", "--protected-mode", "no", "--appendonly", "yes"],
            "postgres": ["postgres", "-D", "db", "--listen_addresses=*", "--unix_socket_directories="],
            "mariadb": ["mariadbd", *MARIADB, f"--datadir={node.folder}/db", "--socket=socket", "--skip-grant-tables"],
            "provider": ["node", str(PROGRAMS / "provider.js")],
        }
        if node.role in services:
            return services[node.role]
        if LIBRARIES[self.library].is_javascript:
            return ["node", str(PROGRAMS / "mail.js"), self.library, node.role]
        return [sys.executable, str(PROGRAMS / "mail.py"), self.library, node.role]

    def environment(self, node: Node, cluster: Cluster) -> dict[str, str]:
        if node.role in LIBRARIES[self.library].services:
            return {}
        folder = folder_of(self.library, self.setting("release"))
        addresses = {f"{other.role.upper()}_ADDRESS": other.address for other in cluster.nodes}
        return {"PYTHONPATH": str(folder), "NODE_PATH": str(folder / "node_modules"), **addresses}

    def connect(self, node: Node, cluster: Cluster) -> Client:
        return Client(node.address)


class Rq(Mail):
    """Loses a job if its worker fails between taking and registering it."""


class Portalocker(Mail):
    """Gives the lock of a stalled holder to another process, and does not tell the first."""


class Saq(Mail):
    """Its worker hangs once a connection has broken."""


class Pgboss(Mail):
    """Its graceful stop returns while jobs are running."""


class Apscheduler(Mail):
    """Runs no job again if a connection breaks while it updates one."""


class Stripe(Mail):
    """Repeats a request after a reset, without an idempotency key, although retries are off."""
