"""Patroni: PostgreSQL with automatic failover. Each node also runs an etcd member. ``sync=off`` loses writes."""

import json
import random

from harness.systems import etcd, postgresql
from harness.systems.system import System

ACCESS = ["host all all all trust", "host replication all all trust"]
USERS = {"superuser": {"username": "torture"}, "replication": {"username": "replicator"}}


class Patroni(System):
    name, about = "patroni", "PostgreSQL with automatic failover through etcd"
    missing = "apt install patroni python3-etcd etcd-server postgresql"
    isolated, refuses_root, packages, settings = True, True, ("psycopg",), {"sync": ("strict", "off")}
    start_timeout_s, recovery_s, failover_s = 300.0, 90.0, 25.0
    log_events, version_command = {"promoted": "promoted self to leader"}, ("patroni", "--version")

    def processes(self, node, cluster):
        return {"patroni": ["patroni", "patroni.yml"], "etcd": etcd.Etcd().command(node, cluster)}

    def files(self, node, cluster):
        api, sql = (dict.fromkeys(("listen", "connect_address"), f"{node.address}:{port}") for port in (8008, 5432))
        sync = dict.fromkeys(("synchronous_mode", "synchronous_mode_strict"), self.setting("sync") == "strict")
        dcs = {"ttl": 6, "loop_wait": 1, "retry_timeout": 2, "postgresql": {"use_pg_rewind": True}, **sync}
        paths = {"data_dir": f"{node.folder}/pg", "bin_dir": postgresql.FOLDER, "pgpass": "/tmp/pgpass"}
        server = {"pg_hba": ACCESS, "authentication": USERS, "parameters": {"unix_socket_directories": "/tmp"}}
        config = {"scope": "pg", "name": node.name, "restapi": api, "postgresql": {**sql, **paths, **server}}
        config["bootstrap"] = {"dcs": dcs}
        config["etcd3"] = {"hosts": [f"{one.address}:{etcd.CLIENTS}" for one in cluster.nodes]}
        return {"patroni.yml": json.dumps(config)}

    def leader(self, cluster):
        return etcd.text_at(random.choice(cluster.nodes).address, "/service/pg/leader")

    def connect(self, node, cluster) -> postgresql.PrimaryClient:
        return postgresql.PrimaryClient(node.address)
