"""Starts a system's services in the order of their ``depends_on``, and runs its jobs and health checks.

A *job* is a service that runs once and exits, such as a migration. A *machine* runs one service: it is either a node of
the cluster, or it runs a job. Both have the type ``Node``.

As in Compose, the order applies only to the first start: a node that a fault has stopped restarts without waiting.
"""

from collections import Counter
from collections.abc import Callable, Sequence
from typing import Protocol

from harness.backends.client_processes import Helper, pending_reports
from harness.backends.contract import BackendError, BlackBoxBackend
from harness.backends.startup import SetUp
from harness.errors import UserError
from harness.programs.clients.health import HEALTHY, run_health_checks
from harness.runs.run import Run
from harness.systems.launching.container import containers
from harness.systems.launching.placement import first_to_start, image_of, service_of
from harness.systems.launching.restart_policy import forbidding_policy, restart_delay_ns
from harness.systems.service import Condition
from harness.systems.system import Cluster, Node
from nemesis.backend_interface import Evidence
from nemesis.plan import SECOND

LISTEN_NS = 5 * SECOND
"""How long a service waits for a started one to listen.

Many files work only because Docker starts containers slowly.
"""
RETRY_NS = SECOND


class ServiceHost(BlackBoxBackend, Protocol):
    """A backend that runs images."""

    @property
    def machines(self) -> Sequence[Node]:
        """The nodes, and then the machines of jobs. ``restart`` and ``kill`` accept the numbers of both."""

    def run_in_clients_box(self, function: Callable[..., object], *arguments: object) -> Helper: ...


class StartOrder:
    def __init__(self, run: Run, backend: ServiceHost, set_up: SetUp) -> None:
        self._run = run
        self._backend = backend
        self._set_up = set_up
        self._system = system = backend.system
        self._limit_ns = int(system.start_timeout_s * SECOND)
        self._services = {machine: service_of(system, machine) for machine in backend.machines}
        self._jobs = {machine.name: machine for machine, service in self._services.items() if service.once}
        self._started_ns: dict[Node, int] = {}
        self._running_jobs: set[Node] = set()
        self._exits: dict[Node, Evidence] = {}
        """How the latest try of each job ended."""
        self._exited_ns: dict[Node, int] = {}
        self._restarts: Counter[Node] = Counter()
        self._health: dict[str, str] = {}
        """Node name -> ``HEALTHY``, or what is wrong with its health check."""
        self._health_process: Helper | None = None

    def take_exit(self, name: str, evidence: Evidence) -> bool:
        """If the machine that exited runs a job, store how it ended and return True: that is not a crash."""
        job = self._jobs.get(name)
        if job in self._running_jobs:
            self._running_jobs.remove(job)
            self._exits[job] = evidence
            self._exited_ns[job] = self._backend.now_ns()
        return job is not None

    def start_the_rest(self) -> None:
        """Call this when the backend has started the nodes that wait for nothing. Raises UserError."""
        for number in first_to_start(self._system, self._backend.cluster):
            self._started_ns[self._backend.machines[number]] = self._backend.now_ns()
        self._start_health_checks()
        while not self._is_done():
            if not self._run.wait_until(self._advance, self._limit_ns):
                raise self._timeout()
        if self._jobs:
            self._backend.kill([job.number for job in self._jobs.values()])  # what they left in the background

    def await_health(self) -> None:
        """Wait for the health checks that no service has waited for. They may need the system's ``setup``."""

        def all_healthy() -> bool:
            self._poll_health()
            return not self._unhealthy()

        if not self._run.wait_until(all_healthy, self._limit_ns):
            raise self._timeout()

    def _start_health_checks(self) -> None:
        commands = {node: self._health_command(node) for node in self._backend.cluster.nodes}
        checks = [(node, command) for node, command in commands.items() if command]
        if checks:
            self._health = {node.name: "has not finished" for node, _ in checks}
            self._health_process = self._backend.run_in_clients_box(run_health_checks, checks)

    def _health_command(self, node: Node) -> str | Sequence[str] | None:
        """The image's own HEALTHCHECK applies only if a service waits for it. Raises UserError."""
        image = image_of(self._system, node)
        if image and image.healthcheck:
            return image.healthcheck
        waiting = [one.name for one in self._services.values() if one.depends_on.get(node.service) == "healthy"]
        if not waiting:
            return None
        command = containers(self._run.plan, self._system, Cluster((node,)))[node.name].healthcheck
        if not command:
            raise UserError(
                f"{self._set_up.name}: {waiting[0]} waits until {node.service} is healthy, but its image has "
                "no HEALTHCHECK; give it a `healthcheck`"
            )
        return command

    def _poll_health(self) -> None:
        """Read the latest results. Raises UserError if a node has exited."""
        if self._set_up.ended:
            self._set_up.must_be_ready()
        for report in pending_reports(self._health_process):
            self._health |= report

    def _unhealthy(self) -> list[Node]:
        return [node for node in self._started_ns if self._health.get(node.name, HEALTHY) != HEALTHY]

    def _is_done(self) -> bool:
        all_started = len(self._started_ns) == len(self._services)
        return all_started and all(self._has_reached(job, "completed") for job in self._jobs.values())

    def _advance(self) -> bool:
        """Start what is due. Returns whether that was progress, which a job's second try is not."""
        self._poll_health()
        for job in self._jobs.values():
            has_ended = job in self._exits and job not in self._running_jobs
            if has_ended and not self._has_reached(job, "completed"):
                self._retry(job)
        due = [machine for machine in self._services if machine not in self._started_ns and self._is_due(machine)]
        for machine in due:
            self._start(machine)
        return bool(due) or self._is_done()

    def _retry(self, job: Node) -> None:
        service = self._services[job]
        failure = f"{self._set_up.name}: {self._job_failure(job)}\n  if it ran too early, "
        if not service.retry and service.restart in ("", "no"):
            raise UserError(f'{failure}give it restart="on-failure", or depends_on')
        due_ns = self._started_ns[job] + RETRY_NS
        if not service.retry:
            if policy := forbidding_policy(service, self._exits[job].get("code"), self._restarts[job]):
                raise UserError(f"{failure}allow more restarts than its policy {policy!r} does")
            due_ns = self._exited_ns[job] + restart_delay_ns(service, self._restarts[job])
        if self._backend.now_ns() >= due_ns:
            self._restarts[job] += 1
            self._backend.kill([job.number])
            self._start(job)

    def _start(self, machine: Node) -> None:
        self._started_ns[machine] = self._backend.now_ns()
        if self._services[machine].once:
            self._running_jobs.add(machine)
        try:
            self._backend.restart([machine.number])
        except BackendError as error:
            raise self._set_up.not_started(error) from error

    def _is_due(self, machine: Node) -> bool:
        awaited = self._services[machine].depends_on
        if not awaited:  # a job, which probably talks to the nodes that started first
            return all(self._has_reached(other, "started") for other in self._started_ns)
        return all(self._has_reached(one, awaited[one.service]) for one in self._services if one.service in awaited)

    def _has_reached(self, machine: Node, condition: Condition) -> bool:
        """Whether a ``depends_on`` condition holds. "started" means that it listens, or has had the time to."""
        if machine not in self._started_ns:
            return False
        if condition == "healthy":
            return self._health[machine.name] == HEALTHY
        has_completed = self._exits.get(machine, {}).get("code") == 0
        if condition == "completed" or has_completed:
            return has_completed
        waited_ns = self._backend.now_ns() - self._started_ns[machine]
        return waited_ns >= min(LISTEN_NS, self._limit_ns // 2) or bool(self._backend.listening(machine.name))

    def _job_failure(self, job: Node) -> str:
        if job not in self._exits:
            return f"the service {job.service} has not exited; if it should keep running, remove its once=True"
        ended = self._exits[job]
        output = str(ended.get("said") or "nothing").strip().replace("\n", "\n    ")
        return f"the service {job.service} exited with code {ended.get('code')}; it printed:\n    {output}"

    def _timeout(self) -> UserError:
        self._poll_health()
        lines = [f"{self._set_up.name}: not started within {self._system.start_timeout_s:g} s (start_timeout_s)"]
        for node in self._unhealthy():
            lines.append(f"the healthcheck of {node.service or node.name} {self._health[node.name]}")  # noqa: PERF401
        unfinished = [job for job in self._jobs.values() if not self._has_reached(job, "completed")]
        lines += [self._job_failure(job) for job in unfinished if job in self._started_ns]
        return UserError("\n  ".join([*lines, f"see {self._set_up.logs}"]))
