"""antietcd: a small store in JavaScript that speaks a part of etcd's HTTP protocol."""

from typing import Any, ClassVar

from harness.systems.bundled import etcd
from harness.systems.system import Cluster, Node, System

PORT = 2379
SYNC_FOLDER = """\
// After each rename the folder is synced too, or a power cut may undo the rename.
const fs = require('fs').promises, path = require('path'), rename = fs.rename;
fs.rename = async (from, to) => {
  await rename(from, to);
  const folder = await fs.open(path.dirname(to));
  await folder.sync();
  await folder.close();
};
"""


class Antietcd(System):
    name = "antietcd"
    about = "replicated key-value store in JavaScript (TinyRaft)"
    isolated = True
    missing = "npm install --global antietcd"
    recovery_s = 40.0
    bug_line = "Error: BUG: "
    version_command = ("npm", "list", "--global", "antietcd")
    settings: ClassVar[dict[str, tuple[str, ...]]] = {
        "data": ("memory", "disk", "synced"),
        "reads": ("replica", "leader"),
    }
    """With ``data=synced``, a script that Node.js preloads syncs the directory after each rename.

    Otherwise a power cut can undo the rename.
    """

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        members = ",".join(f"{peer.name}=http://{peer.address}:{PORT}" for peer in cluster.nodes)
        start = ["antietcd", "--ip", node.address, "--port", str(PORT), "--node_id", node.name]
        start += ["--cluster_key", "torture", "--cluster", members]
        start += ["--stale_read", "1" if self.setting("reads") == "replica" else "0"]
        return [*start, *(["--data", str(node.folder / "data.gz")] if self.setting("data") != "memory" else [])]

    def files(self, node: Node, cluster: Cluster) -> dict[str, str]:
        return {"sync-folder.js": SYNC_FOLDER} if self.setting("data") == "synced" else {}

    def environment(self, node: Node, cluster: Cluster) -> dict[str, str]:
        if self.setting("data") != "synced":
            return {}
        return {"NODE_OPTIONS": f"--require={node.folder / 'sync-folder.js'}"}

    def connect(self, node: Node, cluster: Cluster) -> Client:
        return Client(node.address)


class Client:
    """Offers only reads and writes, because antietcd supports only a subset of etcd's transactions."""

    def __init__(self, address: str) -> None:
        self._etcd = etcd.Client(address)

    def close(self) -> None:
        self._etcd.close()

    def read(self, key: str) -> Any:
        return self._etcd.read(key)

    def write(self, key: str, value: str) -> None:
        self._etcd.write(key, value)
