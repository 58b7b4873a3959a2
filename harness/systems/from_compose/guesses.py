"""Guesses which services of a Compose file run once, and which serve clients. ``init`` prints both guesses."""

import re
from collections import Counter
from collections.abc import Callable, Sequence

from harness.systems.from_compose.translation import Translation


def _any_word(words: str) -> re.Pattern[str]:
    return re.compile(rf"(?<![a-z])({'|'.join(words.split())})(?![a-z])", re.IGNORECASE)


JOB_NAME = _any_word(
    r"\w*init init(db|iali[sz]\w+|iat\w+) \w*setup bootstrap\w* migrat\w+ creat\w+ configure\w* configurator "
    r"provision\w* seeder gen generate wait job build(er)?"
)
JOB_COMMAND = re.compile(
    r"^(\S*/)?((redis|valkey)-cli|etcdctl|mongo(sh)?|psql|mysql|cqlsh|curl|mc|kafka-topics\S*|chown|echo|true"
    r"|(cockroach )?init)(\s|$)|--cluster create|rs\.initiate|\bexit 0\W*$"
)
"""A client tool instead of a server."""
STAYS_UP = re.compile(r"sleep (inf|\d{4})|tail -[fF]|while (true|:)")
TOOLS = _any_word(
    r"\w*ui \w*admin\w* dashboards? console \w*exporter \w*monitor\w* grafana prometheus alertmanager kibana jaeger "
    r"zipkin otel collector cadvisor pushgateway \w*insight commander express kafdrop akhq kowl cerebro \w*navigator "
    r"etcdkeeper portainer control-center schema-registry connect ksql\w* rest logstash \w+beat cli client tools? box "
    r"\w*bench\w* producer consumer backup studio vision \w*spark attu surveyor busybox"
)
BALANCERS = _any_word(r"\w*proxy\w* nginx envoy traefik caddy lb pgpool pgbouncer maxscale")
INTERNALS = _any_word(
    r"sentinel arbiter witness controller config\w* cfg\w* pd meta\w* yb-master zero \w*agency bookie keeper"
)
COORDINATORS = _any_word("zookeeper zk zoo etcd consul minio")
"""Stores in their own right, unless another store is built on them."""
FRONT_ENDS = _any_word("mongos router tidb vtgate graphd coordinator filer")
STORES = _any_word(
    r"\w*db \w*sql postgres\w* patroni spilo redis valkey kafka broker redpanda pulsar rabbitmq nats mongo\w* "
    r"cassandra scylla cockroach clickhouse elasticsearch opensearch solr tikv vault nomad milvus"
)


def runs_once(service: Translation, everyone: Sequence[Translation]) -> bool:
    """Whether the service is a job. The tests go from the strongest evidence to the weakest."""
    awaited_as = {other.service.depends_on.get(service.name) for other in everyone}
    if "completed" in awaited_as:
        return True
    command = " ".join([*(service.image.entrypoint or ()), *(service.image.cmd or ())])
    serves = service.definition.ports or service.replicas > 1 or len(everyone) == 1
    if serves or service.restart in ("always", "unless-stopped") or STAYS_UP.search(command):
        return False
    if "bootstrap" in service.name and "started" in awaited_as:  # the first member of a Consul or Galera cluster
        return False
    if JOB_NAME.search(service.name) or JOB_COMMAND.search(command):
        return True
    keeps_state = service.storage.volumes or service.image.healthcheck
    # An explicit ``restart: "no"`` means nothing if most services have it.
    stands_out = sum(other.restart == "no" for other in everyone) * 2 <= len(everyone)
    return service.restart == "no" and stands_out and bool(service.service.depends_on) and not keeps_state


def client_services(nodes: Sequence[Translation]) -> list[Translation]:
    """Narrow the candidates step by step, and then take those that use the most common image."""
    candidates = list(nodes)

    def prefer(wanted: Callable[[Translation], object]) -> None:
        """Keep only the wanted candidates, unless there are none."""
        candidates[:] = list(filter(wanted, candidates)) or candidates

    prefer(lambda service: not TOOLS.search(_label(service)))
    prefer(lambda service: not JOB_NAME.search(service.name))
    prefer(lambda service: not BALANCERS.search(_label(service)))
    prefer(lambda service: not INTERNALS.search(_label(service)))
    prefer(lambda service: FRONT_ENDS.search(_label(service)))
    counts = Counter[str]()
    for candidate in candidates:
        counts[_repository(candidate)] += candidate.replicas
    prefer(lambda service: counts[_repository(service)] > 1 or STORES.search(_label(service)))
    prefer(lambda service: not COORDINATORS.search(_label(service)))

    def rank(service: Translation) -> tuple[int, bool, bool]:
        return counts[_repository(service)], bool(service.storage.volumes), bool(service.definition.ports)

    best = _repository(max(candidates, key=rank))
    return [service for service in candidates if _repository(service) == best]


def _repository(service: Translation) -> str:
    """``quay.io/coreos/etcd:v3.5`` becomes ``etcd``."""
    if not service.definition.image:  # each built image has a name of its own
        return re.sub(r"\d+", "", service.name)
    return re.split("[:@]", service.image.name.rpartition("/")[2])[0]


def _label(service: Translation) -> str:
    return f"{service.name} {_repository(service)}"
