"""Patroni: PostgreSQL with automatic failover. Each node also runs an etcd member. ``sync=off`` loses writes."""

import json
import random

from harness.systems.bundled import etcd, etcd_gateway, postgresql
from harness.systems.system import System

ACCESS = ["host all all all trust", "host replication all all trust"]
USERS = {"superuser": {"username": "torture"}, "replication": {"username": "replicator"}}


class Patroni(System):
    name = "patroni"
    about = "PostgreSQL with automatic failover through etcd"
    missing = "apt install patroni python3-etcd etcd-server postgresql"
    isolated = True
    refuses_root = True
    packages = ("psycopg",)
    settings = {"sync": ("strict", "off")}  # noqa: RUF012
    start_timeout_s = 300.0
    recovery_s = 90.0
    failover_s = 25.0
    log_events = {"promoted": "promoted self to leader"}  # noqa: RUF012
    version_command = ("patroni", "--version")

    def processes(self, node, cluster):
        return {"patroni": ["patroni", "patroni.yml"], "etcd": etcd.Etcd().command(node, cluster)}

    def files(self, node, cluster):
        api = f"{node.address}:8008"
        sql = f"{node.address}:5432"
        strict = self.setting("sync") == "strict"
        config = {
            "scope": "pg",
            "name": node.name,
            "restapi": {"listen": api, "connect_address": api},
            "postgresql": {
                "listen": sql,
                "connect_address": sql,
                "data_dir": f"{node.folder}/pg",
                "bin_dir": postgresql.FOLDER,
                "pgpass": "/tmp/pgpass",
                "pg_hba": ACCESS,
                "authentication": USERS,
                "parameters": {"unix_socket_directories": "/tmp"},
            },
            "bootstrap": {
                "dcs": {
                    "ttl": 6,
                    "loop_wait": 1,
                    "retry_timeout": 2,
                    "postgresql": {"use_pg_rewind": True},
                    "synchronous_mode": strict,
                    "synchronous_mode_strict": strict,
                }
            },
            "etcd3": {"hosts": [f"{peer.address}:{etcd_gateway.CLIENTS}" for peer in cluster.nodes]},
        }
        return {"patroni.yml": json.dumps(config)}

    def leader(self, cluster):
        return etcd.text_at(random.choice(cluster.nodes).address, "/service/pg/leader")

    def connect(self, node, cluster) -> postgresql.PrimaryClient:
        return postgresql.PrimaryClient(node.address)
