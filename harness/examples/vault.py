"""HashiCorp Vault with Raft storage, as a register. To install it: `conda install -c conda-forge vault`."""

import http.client
import json
from contextlib import closing

from harness import Refused, System


class Vault(System):
    isolated = True
    joined: tuple[str, ...] = ()
    start_timeout_s = 120
    recovery_s = 40

    def files(self, node, cluster):
        peers = [{"leader_api_addr": f"http://{one.name}:8200"} for one in cluster.nodes if one != node]
        raft = {"path": str(node.folder), "node_id": node.name, "performance_multiplier": "1", "retry_join": peers}
        urls = {"api_addr": f"http://{node.address}:8200", "cluster_addr": f"http://{node.address}:8201"}
        listener = {"tcp": {"address": f"{node.address}:8200", "tls_disable": True}}
        return {"vault.json": json.dumps(dict(storage={"raft": raft}, listener=listener, disable_mlock=True, **urls))}

    def command(self, node, cluster):
        return ["vault", "server", f"-config={node.folder}/vault.json"]

    def setup(self, cluster):
        first = Client(cluster.nodes[0])
        if not first.call("GET", "sys/init")["initialized"]:
            secrets = first.call("PUT", "sys/init", {"secret_shares": 1, "secret_threshold": 1})
            self.key = secrets["keys"][0]
            self.token = secrets["root_token"]
        for node in cluster.nodes:
            if node.name not in self.joined:  # a node that gets the key twice while it joins may never step down
                Client(node).call("PUT", "sys/unseal", {"key": self.key})
                self.joined += (node.name,)
        first = Client(cluster.nodes[0], self.token)
        if "kv/" not in first.call("GET", "sys/mounts"):
            first.call("POST", "sys/mounts/kv", {"type": "kv"})
        servers = first.call("GET", "sys/storage/raft/configuration")["data"]["config"]["servers"]
        assert sum(server["voter"] for server in servers) == len(cluster.nodes), "not all nodes vote yet"

    def after_restart(self, node, cluster):
        assert not Client(node).call("PUT", "sys/unseal", {"key": self.key})["sealed"], f"{node.name} is still sealed"

    def connect(self, node, cluster):
        return Client(node, self.token)


class Client:
    def __init__(self, node, token=""):
        self.address = node.address
        self.headers = {"X-Vault-Token": token}

    def call(self, method, path, body=None, timeout_s=30):
        with closing(http.client.HTTPConnection(self.address, 8200, timeout=timeout_s)) as connection:
            connection.request(method, f"/v1/{path}", body and json.dumps(body), self.headers)
            response = connection.getresponse()
            answer = json.loads(response.read() or "{}")
        if response.status == 307:
            raise Refused("not the leader")
        assert response.status < 300 or (response.status, answer) == (404, {"errors": []}), (response.status, answer)
        return answer

    def read(self, key):
        return self.call("GET", f"kv/{key}").get("data", {}).get("value")

    def write(self, key, value):
        self.call("PUT", f"kv/{key}", {"value": value})
