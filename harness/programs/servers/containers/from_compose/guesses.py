"""Guesses which services of a Compose file run once, serve clients, or are dependencies. ``init`` prints the guesses."""

import re
import string
from collections import Counter
from collections.abc import Callable, Sequence

from harness.programs.servers.containers.from_compose.translation import Translation
from harness.systems.validation.likely_dependencies import is_well_known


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
WORKERS = _any_word(r"\w*workers? celery sidekiq beat scheduler cron")
STORES = _any_word(
    r"\w*db \w*sql postgres\w* patroni spilo redis valkey kafka broker redpanda pulsar rabbitmq nats mongo\w* "
    r"cassandra scylla cockroach clickhouse elasticsearch opensearch solr tikv vault nomad milvus"
)


def runs_once(translation: Translation, everyone: Sequence[Translation]) -> bool:
    """Whether the service is a job. The tests go from the strongest evidence to the weakest."""
    awaited_as = {other.service.depends_on.get(translation.name) for other in everyone}
    if "completed" in awaited_as:
        return True
    command = " ".join([*(translation.image.entrypoint or ()), *(translation.image.cmd or ())])
    serves = translation.definition.ports or translation.replicas > 1 or len(everyone) == 1
    if serves or translation.restart == "always" or STAYS_UP.search(command):
        return False
    if "bootstrap" in translation.name and "started" in awaited_as:  # the first member of a Consul or Galera cluster
        return False
    if JOB_NAME.search(translation.name) or JOB_COMMAND.search(command):
        return True
    keeps_state = translation.storage.volumes or translation.image.healthcheck
    # An explicit ``restart: "no"`` means nothing if most services have it.
    stands_out = sum(other.restart == "no" for other in everyone) * 2 <= len(everyone)
    return translation.restart == "no" and stands_out and bool(translation.service.depends_on) and not keeps_state


def dependencies(nodes: Sequence[Translation]) -> list[Translation]:
    """The well-known servers beside an application. If one is replicated, the file is rather about that cluster."""
    servers = [node for node in nodes if is_well_known(node.image.name)]
    counts = Counter(node.image.name for node in servers for _ in range(node.replicas))
    stems = Counter(node.name.rstrip(string.digits) for node in servers for _ in range(node.replicas))
    is_replicated = max(counts.values(), default=0) > 2 or max(stems.values(), default=0) > 1
    return servers if _applications(nodes) and not is_replicated else []


def _applications(nodes: Sequence[Translation]) -> list[Translation]:
    kinds = (TOOLS, BALANCERS, INTERNALS, COORDINATORS, FRONT_ENDS, STORES, JOB_NAME)
    others = (node for node in nodes if not is_well_known(node.image.name))
    return [node for node in others if not any(kind.search(_label(node)) for kind in kinds)]


def client_services(nodes: Sequence[Translation]) -> list[Translation]:
    """Narrow the candidates step by step, and then take those that use the most common image."""
    candidates = list(nodes)

    def prefer(wanted: Callable[[Translation], object]) -> None:
        """Keep only the wanted candidates, unless there are none."""
        candidates[:] = list(filter(wanted, candidates)) or candidates

    if dependencies(nodes):
        candidates[:] = _applications(nodes)
        prefer(lambda translation: not WORKERS.search(translation.name))
        prefer(lambda translation: translation.definition.ports)
    prefer(lambda translation: not TOOLS.search(_label(translation)))
    prefer(lambda translation: not JOB_NAME.search(translation.name))
    prefer(lambda translation: not BALANCERS.search(_label(translation)))
    prefer(lambda translation: not INTERNALS.search(_label(translation)))
    prefer(lambda translation: FRONT_ENDS.search(_label(translation)))
    counts = Counter[str]()
    for candidate in candidates:
        counts[_repository(candidate)] += candidate.replicas
    prefer(lambda translation: counts[_repository(translation)] > 1 or STORES.search(_label(translation)))
    prefer(lambda translation: not COORDINATORS.search(_label(translation)))

    def rank(translation: Translation) -> tuple[int, bool, bool]:
        return counts[_repository(translation)], bool(translation.storage.volumes), bool(translation.definition.ports)

    best = _repository(max(candidates, key=rank))
    return [translation for translation in candidates if _repository(translation) == best]


def _repository(translation: Translation) -> str:
    """``quay.io/coreos/etcd:v3.5`` becomes ``etcd``."""
    if not translation.definition.image:  # each built image has a name of its own
        return re.sub(r"\d+", "", translation.name)
    return re.split("[:@]", translation.image.name.rpartition("/")[2])[0]


def _label(translation: Translation) -> str:
    return f"{translation.name} {_repository(translation)}"
