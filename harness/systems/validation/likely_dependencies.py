"""Guesses from the names of programs and images that a system lacks its ``trusted`` line. This only words a hint."""

import re
from collections.abc import Iterator
from pathlib import PurePath
from typing import NamedTuple

from harness.errors import UserError
from harness.systems.launching.node_command import commands_of
from harness.systems.launching.placement import image_of
from harness.systems.loading.hooks import client_roles, has_hook, own_members
from harness.systems.system import Cluster, System

_SERVERS = re.compile(
    r"(postgres(ql)?|postmaster|pg_ctl|postgis|pgvector|timescaledb|mysqld?(_safe)?|mariadbd?(-safe)?|mongo(d|db)?"
    r"|(redis|valkey|keydb)(-stack|-sentinel)?|dragonfly|memcached|rabbitmq|nats|(cp-)?kafka|redpanda|mosquitto"
    r"|eclipse-mosquitto|beanstalkd|gearmand|nsqd|activemq|etcd|consul|(cp-)?zookeeper|zkserver|cassandra|scylla"
    r"|cockroach|clickhouse|couchdb|elasticsearch|opensearch|minio)(-server(-start)?)?[-\d.]*(\.sh|\.tar|\.tar\.gz)?",
    re.IGNORECASE,
)
_FRONT_ENDS = re.compile(r"haproxy|nginx|envoy|pgbouncer|pgpool|proxysql|maxscale|mongos|nutcracker")
"""They serve a database's clients, and are no application."""
_SHELLS = ("sh", "bash", "dash")
_COMMAND_IN_SCRIPT = re.compile(r"(?:^|[;&|\n])\s*(?:exec\s+)?([^\s;&|]+)")


class _Part(NamedTuple):
    role: str
    process: str
    is_server: bool
    is_own: bool


def is_well_known(program_or_image: str) -> bool:
    """Whether it names a database or a broker, as ``/usr/bin/redis-server`` and ``bitnami/postgresql:16`` do."""
    return bool(_SERVERS.fullmatch(_short(program_or_image)))


def _short(name: str) -> str:
    return re.split("[:@]", PurePath(name).name)[0]


def missing_trust(system: System, cluster: Cluster) -> str:
    """The hint, or ""."""
    if "trusted" in own_members(type(system)) or "trusted" in vars(system):
        return ""
    if not system.roles and not has_hook(system, "processes"):
        return ""
    try:
        parts = list(_parts(system, cluster))
    except UserError:  # the run reports it
        return ""
    served = client_roles(system)
    own_roles = [part.role for part in parts if part.is_own]
    if not own_roles or not set(served) <= set(own_roles):
        return ""
    names = [part.process if part.role in own_roles else part.role for part in parts if part.is_server]
    names = list(dict.fromkeys(filter(None, names)))
    if not names:
        return ""
    lines = f"`{_assignment('trusted', names)}`"
    if not served and any(part.role not in own_roles for part in parts):
        lines += f" and `{_assignment('client_roles', own_roles[:1])}`"
    return (
        f"the faults also attack {' and '.join(names)}; to test only your application, add {lines} to "
        f"{type(system).__name__} (`trusted = ()` hides this note)"
    )


def _assignment(attribute: str, names: list[str]) -> str:
    return f"{attribute} = {tuple(names)!r}".replace("'", '"')


def _parts(system: System, cluster: Cluster) -> Iterator[_Part]:
    for node in cluster.nodes:
        image = image_of(system, node)
        for process, command in commands_of(system, node, cluster).items():
            names = _programs(command)
            if image is not None and not process:
                names.append(image.name)
            is_server = any(map(is_well_known, names))
            is_front_end = any(_FRONT_ENDS.fullmatch(_short(name)) for name in names)
            yield _Part(node.role, process, is_server, is_own=not is_server and not is_front_end)


def _programs(command: tuple[str, ...]) -> list[str]:
    """Arguments do not count, because an application's may name its database."""
    if len(command) > 2 and _short(command[0]) in _SHELLS:
        return _COMMAND_IN_SCRIPT.findall(command[2])
    return list(command[:1])
