"""ZooKeeper: a replicated tree of small values in Java, accessed through kazoo."""

import re
import socket
from contextlib import suppress
from pathlib import Path
from typing import Any, ClassVar

lazy from kazoo.client import KazooClient
lazy from kazoo.exceptions import BadVersionError, NodeExistsError, NoNodeError

from harness.systems.programs import find_program
from harness.systems.settings import OneOf
from harness.systems.system import Cluster, Node, System

CLIENTS = 2181
PEERS = 2888
ELECTIONS = 3888
SHORT_LIVED = ("-XX:TieredStopAtLevel=1", "-XX:CompileThresholdScaling=15", "-XX:-UseDynamicNumberOfCompilerThreads")
"""JVM options that compile less. A node restarts every few seconds, so compiling rarely pays."""


def _jars() -> str:
    """Return the class path: the jars of Apache's distribution if its ``bin`` is on the PATH, or else Debian's."""
    libraries = Path(find_program("zkServer.sh")).resolve().parent.parent / "lib"
    if any(libraries.glob("zookeeper-*.jar")):
        return str(libraries / "*")
    return ":".join(f"/usr/share/java/{name}.jar" for name in ("zookeeper", "slf4j-log4j12", "log4j-1.2"))


JARS = _jars()


class ZooKeeper(System):
    name = "zookeeper"
    about = "replicated tree of small values in Java (Zab)"
    isolated = True
    missing = "apt install zookeeper"
    packages = ("kazoo",)
    start_timeout_s = 60.0
    recovery_s = 30.0
    log_events: ClassVar[dict[str, str]] = {"elected": r"LEADING - LEADER ELECTION TOOK"}
    agreement: ClassVar[dict[str, str]] = {
        "leader of epoch": r"Have quorum of supporters.* zxid: 0x(?P<key>\w+)\w{8}\n"
    }
    version_command = ("java", "-cp", JARS, "org.apache.zookeeper.version.VersionInfoMain")
    settings: ClassVar[dict[str, tuple[str, ...]]] = {
        "sync": ("yes", "no", "write"),
        "snapshot": ("needed", "spared"),
        "files": OneOf("usual", "tiny"),
        "catch_up": OneOf("usual", "snapshot"),
    }
    """``sync=yes`` calls ``sync()`` before each read, which a deposed leader may still answer.

    ``sync=write`` writes instead, which makes reads linearizable. ``snapshot=spared`` lets a server start without a
    snapshot, which is necessary after an early power cut. ``files=tiny`` starts a new log file and a snapshot after 20
    transactions, instead of 100,000. ``catch_up=snapshot`` makes the leader always send a snapshot, which it otherwise
    sends only to a follower that is far behind.
    """

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        options = ["-Xmx256m", "-XX:+UseSerialGC", *SHORT_LIVED, "-Dzookeeper.admin.enableServer=false"]
        if self.setting("snapshot") == "spared":
            options.append("-Dzookeeper.snapshot.trust.empty=true")
        if self.setting("catch_up") == "snapshot":
            options.append("-Dzookeeper.forceSnapshotSync=true")
        config = str(node.folder / "zoo.cfg")
        return [
            "java",
            *options,
            "-cp",
            f"{node.folder}:{JARS}",
            "org.apache.zookeeper.server.quorum.QuorumPeerMain",
            config,
        ]

    def files(self, node: Node, cluster: Cluster) -> dict[str, str]:
        config = [
            "tickTime=200",
            "initLimit=20",
            "syncLimit=10",
            f"dataDir={node.folder}",
            f"clientPort={CLIENTS}",
            f"clientPortAddress={node.address}",
            "maxClientCnxns=0",
            *(["snapCount=20", "preAllocSize=64"] if self.setting("files") == "tiny" else []),
            *(f"server.{one.number + 1}={one.address}:{PEERS}:{ELECTIONS}" for one in cluster.nodes),
        ]
        logging = [
            "log4j.rootLogger=INFO, out",
            "log4j.appender.out=org.apache.log4j.ConsoleAppender",
            "log4j.appender.out.layout=org.apache.log4j.PatternLayout",
            "log4j.appender.out.layout.ConversionPattern=%p %c{1}: %m%n",
        ]
        return {
            "zoo.cfg": "\n".join(config) + "\n",
            "log4j.properties": "\n".join(logging) + "\n",
            "myid": f"{node.number + 1}\n",
        }

    def leader(self, cluster: Cluster) -> str | None:
        claims = []
        for node in cluster.nodes:
            with suppress(OSError), socket.create_connection((node.address, CLIENTS), timeout=0.3) as connection:
                connection.sendall(b"srvr")
                with connection.makefile() as answer:
                    if claim := re.search(r"Zxid: (\w+)\nMode: leader", answer.read()):
                        claims.append((int(claim[1], 16), node.name))
        return max(claims)[1] if claims else None

    def connect(self, node: Node, cluster: Cluster) -> Client:
        return Client(node.address, sync=self.setting("sync") == "yes", write_first=self.setting("sync") == "write")


class Client:
    """Each request is tried once: kazoo's own retries are off."""

    def __init__(self, address: str, *, sync: bool, write_first: bool = False) -> None:
        self._sync = sync
        self._write_first = write_first
        never = {"max_tries": 0}
        self._zoo = KazooClient(f"{address}:{CLIENTS}", timeout=4.0, connection_retry=never, command_retry=never)
        try:
            self._zoo.start(timeout=3.0)
        except Exception:
            self.close()
            raise

    def close(self) -> None:
        self._zoo.stop()
        self._zoo.close()

    def read(self, key: str) -> str | None:
        return self._get(key)[0]

    def write(self, key: str, value: str) -> None:
        while True:
            try:
                self._zoo.set(f"/{key}", value.encode())
                return
            except NoNodeError:
                pass
            try:
                self._zoo.create(f"/{key}", value.encode())
                return
            except NodeExistsError:
                continue

    def cas(self, key: str, expected: str | None, new: str) -> tuple[bool, str | None]:
        while True:
            found, version = self._get(key)
            if found != expected:
                return False, found
            try:
                if expected is None:
                    self._zoo.create(f"/{key}", new.encode())
                else:
                    self._zoo.set(f"/{key}", new.encode(), version)
                return True, None
            except BadVersionError, NodeExistsError:
                continue

    def vread(self, key: str) -> tuple[int, str] | None:
        """A version is the zxid of a change. A znode's own version number starts again when the znode is recreated."""
        value, stat = self._get_with_stat(key)
        return (stat.mzxid, value) if value else None

    def vwrite(self, key: str, value: str) -> int:
        while True:
            with suppress(NoNodeError):
                return int(self._zoo.set(f"/{key}", value.encode()).mzxid)
            with suppress(NodeExistsError):
                return self._create(key, value)

    def vcas(self, key: str, version: int | None, value: str) -> int | None:
        while True:
            found, stat = self._get_with_stat(key)
            current = stat.mzxid if found else None
            if current != version:
                return None
            with suppress(BadVersionError, NodeExistsError):
                if stat is None:
                    return self._create(key, value)
                return int(self._zoo.set(f"/{key}", value.encode(), stat.version).mzxid)

    def vdelete(self, key: str) -> int:
        """Empty the znode. Removing it would reset the version number on which ``vcas`` relies."""
        return self.vwrite(key, "")

    def _create(self, key: str, value: str) -> int:
        _, stat = self._zoo.create(f"/{key}", value.encode(), include_data=True)
        return int(stat.mzxid)

    def _get(self, key: str) -> tuple[str | None, int]:
        value, stat = self._get_with_stat(key)
        return value, -1 if stat is None else stat.version

    def _get_with_stat(self, key: str) -> tuple[str | None, Any]:
        if self._write_first:
            self.write("before-read", "")
        try:
            if self._sync:
                self._zoo.sync(f"/{key}")
            value, stat = self._zoo.get(f"/{key}")
        except NoNodeError:
            return None, None
        return value.decode(), stat
