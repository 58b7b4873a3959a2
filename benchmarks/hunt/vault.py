"""The Vault example with frequent snapshots, operator actions, and settings that avoid the failures listed in README.md."""

import json
from contextlib import suppress

from harness import Between
from harness.examples import vault

TUNING = {"snapshot_threshold": Between(5, 200, default=8192), "trailing_logs": Between(2, 200, default=10_000)}


class OperatedVault(vault.Vault):
    settings = {"reads": ("after_write", "plain"), "unseal": ("once", "repeatedly"), "rotate": ("no", "yes"), **TUNING}  # noqa: RUF012
    log_events = {"elected": "entering leader state", "rotate_key": "installed new encryption key"}  # noqa: RUF012
    exclude_code = r"^(?!.*(raft|bolt|/vault/(ha|core|barrier\w*|keyring|request_forwarding\w*)\.go|/physical/cache))"

    @property
    def actions(self):  # type: ignore[override]
        return ("step_down", "rotate_key") if self.setting("rotate") == "yes" else ("step_down",)

    def files(self, node, cluster):
        config = json.loads(super().files(node, cluster)["vault.json"])
        config["storage"]["raft"] |= {"snapshot_interval": "2s"} | {name: self.setting(name) for name in TUNING}
        return {"vault.json": json.dumps(config)}

    def setup(self, cluster):
        if self.setting("unseal") == "repeatedly":
            self.joined = ()
        super().setup(cluster)

    def connect(self, node, cluster):
        return Client(node, self.token, barrier=self.setting("reads") == "after_write")

    def leader(self, cluster):
        for node in cluster.nodes:
            with suppress(OSError, AssertionError):
                if Client(node).call("GET", "sys/leader", timeout_s=0.5)["is_self"]:
                    return node.name
        return None

    def digest(self, node, cluster):
        """A standby serves no reads, so only its position in the log shows that it keeps up."""
        return Client(node).call("GET", "sys/leader")["raft_applied_index"]

    def step_down(self, node, cluster):
        self._ask_leader(cluster, "sys/step-down")

    def rotate_key(self, node, cluster):
        self._ask_leader(cluster, "sys/rotate")

    def _ask_leader(self, cluster, path):
        name = self.leader(cluster)
        Client(next(one for one in cluster.nodes if one.name == name), self.token).call("PUT", path)


class Client(vault.Client):
    def __init__(self, node, token="", barrier=False):
        super().__init__(node, token)
        self.headers["X-Vault-No-Request-Forwarding"] = "true"
        self.barrier = barrier

    def read(self, key):
        if self.barrier:  # a deposed leader still answers reads, but cannot commit a write
            self.write(f"barrier-{key}", "")
        return super().read(key)
