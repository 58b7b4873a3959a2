"""RabbitMQ, accessed through pika.

Publishing waits for the broker's confirmation, and consuming acknowledges at once.
"""

from contextlib import closing
from pathlib import Path
from typing import Any, ClassVar

lazy import pika

from harness.systems.programs import find_program
from harness.systems.system import Cluster, Node, System

PORT = 5672
_CONSUMED: set[str] = set()
"""The values dequeued so far in this run. A global suffices, because all clients live in one process."""
RUN = '"$0" "$@"; code=$?; epmd -kill >/dev/null 2>&1; exit $code'
"""Erlang leaves its port mapper running, which would make a broker that has exited look alive."""
SYNC_CONFIG = """config="$RABBITMQ_MNESIA_BASE/$RABBITMQ_NODENAME/msg_stores/vhosts/628WB79CIFDYO9LJI6DKMI09L/.config"
for _ in $(seq 600); do [ -s "$config" ] && sync "$config" && break; sleep 0.1; done &
"""
"""Syncs the ``.config`` file of the virtual host /, which the broker writes once and never syncs."""


class RabbitMQ(System):
    name = "rabbitmq"
    about = "message broker in Erlang, a quorum queue (Raft)"
    isolated = True
    missing = "apt install rabbitmq-server"
    packages = ("pika",)
    start_timeout_s = 120.0
    operation_timeout_s = 5.0
    recovery_s = 60.0
    log_events: ClassVar[dict[str, str]] = {"elected": r"granted vote for .* -> leader|leader for term|is leader"}

    version_command = ("dpkg-query", "--showformat=${Version}", "--show", "rabbitmq-server")
    settings: ClassVar[dict[str, tuple[str, ...]]] = {
        "queue": ("quorum", "classic"),
        "messages": ("persistent", "transient"),
        "flags": ("disk", "safe", "synced"),
    }
    """``messages=transient`` is pika's default.

    ``flags=safe`` keeps the feature flags file, which the broker does not sync, out of reach of power cuts; otherwise a
    broker may not start after one. ``flags=synced`` also syncs the virtual host's file; otherwise a classic queue may
    not start.
    """
    minimum_versions: ClassVar[dict[str, str]] = {"queue=quorum": "3.8"}

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        program = find_program("rabbitmq-server")
        if program == "/usr/sbin/rabbitmq-server":  # the distribution's wrapper, which changes the user
            servers = sorted(Path("/usr/lib/rabbitmq/lib").glob("rabbitmq_server-*/sbin/rabbitmq-server"))
            program = str(servers[-1]) if servers else program
        run = SYNC_CONFIG + RUN if self.setting("flags") == "synced" else RUN
        return ["sh", "-c", run, program]

    def environment(self, node: Node, cluster: Cluster) -> dict[str, str]:
        flags = {"RABBITMQ_FEATURE_FLAGS_FILE": "/tmp/feature_flags"} if self.setting("flags") != "disk" else {}
        return flags | {
            "HOME": "/tmp",  # Erlang does not sync its cookie, which is not broker data
            "RABBITMQ_NODENAME": f"rabbit@{node.name}",
            "RABBITMQ_MNESIA_BASE": str(node.folder / "mnesia"),
            "RABBITMQ_LOGS": "-",
            "RABBITMQ_LOG_BASE": "/tmp",  # for the upgrade log; an ordinary user cannot write to /var/log
            "RABBITMQ_CONFIG_FILE": str(node.folder / "rabbitmq.conf"),
            "RABBITMQ_ENABLED_PLUGINS_FILE": str(node.folder / "enabled_plugins"),
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": "-setcookie torture +S 1:1 +sbwt none -kernel net_ticktime 5",
        }

    def files(self, node: Node, cluster: Cluster) -> dict[str, str]:
        config = [
            f"listeners.tcp.1 = {node.address}:{PORT}",
            "loopback_users = none",
            "cluster_formation.peer_discovery_backend = classic_config",
            *(
                f"cluster_formation.classic_config.nodes.{peer.number + 1} = rabbit@{peer.name}"
                for peer in cluster.nodes
            ),
            "cluster_formation.discovery_retry_limit = 60",
            "cluster_formation.discovery_retry_interval = 500",
        ]
        return {"rabbitmq.conf": "\n".join(config) + "\n", "enabled_plugins": "[].\n"}

    def connect(self, node: Node, cluster: Cluster) -> Client:
        kind: dict[str, Any] = {"x-queue-type": self.setting("queue")}
        if self.setting("queue") == "quorum":
            kind["x-quorum-initial-group-size"] = len(cluster.nodes)
        return Client(node.address, kind, 2 if self.setting("messages") == "persistent" else 1)

    def ready(self, node: Node, cluster: Cluster) -> bool:
        with closing(self.connect(node, cluster)) as client:
            client.declare("ready")
        return True


class Client:
    def __init__(self, address: str, kind: dict[str, Any], delivery_mode: int) -> None:
        self._kind = kind
        self._delivery_mode = delivery_mode
        self._connection = pika.BlockingConnection(
            pika.ConnectionParameters(address, PORT, socket_timeout=3, blocked_connection_timeout=3, heartbeat=10)
        )
        self._channel = self._connection.channel()
        self._channel.confirm_delivery()
        self._declared: set[str] = set()

    def close(self) -> None:
        self._connection.close()

    def declare(self, queue: str) -> None:
        if queue not in self._declared:
            self._channel.queue_declare(queue, durable=True, arguments=self._kind)
            self._declared.add(queue)

    def enqueue(self, queue: str, value: str) -> None:
        """Return once the broker has confirmed the message.

        Raises UnroutableError or NackError if the broker refuses it.
        """
        self.declare(queue)
        properties = pika.BasicProperties(delivery_mode=self._delivery_mode)
        self._channel.basic_publish("", queue, value.encode(), properties, mandatory=True)

    def dequeue(self, queue: str) -> str | None:
        """AMQP does not confirm an acknowledgement, so after a crash the broker may deliver a message again.

        Such a message is marked as redelivered, and is skipped here if it was already consumed.
        """
        self.declare(queue)
        while True:
            method, _, body = self._channel.basic_get(queue, auto_ack=True)
            if method is None or body is None:
                return None
            value: str = body.decode()
            if not (method.redelivered and value in _CONSUMED):
                _CONSUMED.add(value)
                return value
