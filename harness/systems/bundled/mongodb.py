"""MongoDB: a replica set, accessed through PyMongo. With ``concern=one`` the primary acknowledges a write by itself."""

from importlib import import_module

from harness.systems.system import System

CONCERNS = {"majority": {"w": "majority", "readConcernLevel": "linearizable"}, "one": {"w": "1"}}


class MongoDB(System):
    name = "mongodb"
    about = "document database in C++, a replica set"
    missing = "conda install -c conda-forge mongodb"
    isolated = True
    packages = ("pymongo",)
    settings = {"concern": tuple(CONCERNS)}  # noqa: RUF012
    start_timeout_s = 90.0
    recovery_s = 60.0
    log_events = {"elected": "Transition to primary complete"}  # noqa: RUF012

    def command(self, node, cluster):
        address = f"--bind_ip={node.address}"  # without /dev/net/tun, the nodes share their ports
        return ["mongod", "--replSet=rs", address, "--dbpath=.", "--wiredTigerCacheSizeGB=0.25", "--quiet"]

    def setup(self, cluster):
        members = [{"_id": node.number, "host": node.address} for node in cluster.nodes]
        timing = {"electionTimeoutMillis": 2000, "heartbeatIntervalMillis": 500}
        with driver(cluster.nodes[:1], directConnection=True) as first:
            if "setName" not in first.admin.command("hello"):
                first.admin.command("replSetInitiate", {"_id": "rs", "members": members, "settings": timing})
        self._watcher = driver(cluster.nodes, replicaSet="rs", heartbeatFrequencyMS=500)

    def leader(self, cluster):
        return [node.name for node in cluster.nodes if self._watcher.primary == (node.address, 27017)]

    def connect_cluster(self, cluster) -> Client:
        return Client(driver(cluster.nodes, replicaSet="rs", retryWrites=False, **CONCERNS[self.setting("concern")]))


class Client:
    def __init__(self, mongo):
        self._values = mongo.db.registers
        self.close = mongo.close

    def read(self, key):
        document = self._values.find_one({"_id": key})
        return document.get("value") if document else None

    def write(self, key, value):
        self._values.replace_one({"_id": key}, {"value": value}, upsert=True)


def driver(nodes, **options):
    return import_module("pymongo").MongoClient([node.address for node in nodes], timeoutMS=2000, **options)
