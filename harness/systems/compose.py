"""Translates a Compose project into the nodes of a system file. ``docs/compose.md`` is the manual."""

import math
from collections.abc import Mapping, Sequence
from pathlib import Path

from msgspec.structs import replace

from harness.compose.project import PROJECT_NAME, Project
from harness.errors import UserError
from harness.systems.from_compose.deferred import todays_image
from harness.systems.from_compose.guesses import client_services, runs_once
from harness.systems.from_compose.networking import adapt_to_network
from harness.systems.from_compose.roles import group_into_roles
from harness.systems.from_compose.sharing import share_volumes
from harness.systems.from_compose.source import assignment
from harness.systems.from_compose.translation import Translation
from harness.systems.service import Condition, invalid_services, role_of
from harness.systems.system import System
from nemesis.suggest import did_you_mean

SERVICES_MAX = 249
START_S_MAX = 300


class Compose:
    """Paths become relative to ``target``, the system file's directory. Raises UserError.

    ``once``: service -> whether it runs once, instead of the guess.
    """

    def __init__(
        self,
        file: Path,
        target: Path,
        overrides: Sequence[Path] = (),
        profiles: Sequence[str] = (),
        env_files: Sequence[Path] = (),
        once: Mapping[str, bool] | None = None,
    ) -> None:
        self._project = project = Project([file, *overrides], target, profiles, env_files)
        self.files = project.files
        self.notes = project.notes
        """Each untranslated feature -> the services that it concerns."""
        self._start_s = System.start_timeout_s
        self._services = self._translate()
        services = list(self._services.values())
        self._mark_jobs(once or {})
        self._connect_services()
        share_volumes(project, services)
        adapt_to_network(project, services)
        self.images = {service.name: todays_image(service.image) for service in services}
        """Service -> its image, with today's values of the variables."""
        self.jobs = [service.name for service in services if service.service.once]
        nodes = [service for service in services if not service.service.once]
        if not nodes:
            raise UserError(f"{file} has no active service that keeps running; see the options --profile and --node")
        self._roles = group_into_roles(services)
        self.roles = {role.name: role.nodes for role in self._roles if role.nodes}
        self._listed = [service for role in self._roles for service in role.services]
        served = {service.name for service in client_services(nodes)}
        self.client_roles = list(dict.fromkeys(role_of(one) for one in self._listed if one.name in served))
        self.client_services = [one.name for one in self._listed if role_of(one) in self.client_roles]
        for mistake in invalid_services(self._listed, self.roles, {role.name: role.image for role in self._roles}):
            raise UserError(f"{file}: {mistake}")

    def source(self) -> str:
        """The system file's imports, and its class without a client."""
        lines = ["class MyStore(System):", assignment("roles", self.roles)]
        if len(self.roles) > 1:
            lines.append(assignment("client_roles", tuple(self.client_roles)) + "  # clients connect only to these")
        if self._start_s > System.start_timeout_s:
            lines.append(assignment("start_timeout_s", math.ceil(min(self._start_s, START_S_MAX))))
        lines.append(assignment("image", {role.name: role.image for role in self._roles}))
        lines.append(assignment("services", self._listed))
        body = "\n".join(lines)
        if "variables" not in body:
            return f"from harness import Image, Service, System\n\n\n{body}\n\n"
        arguments = f"__file__, {self._project.env_files!r}"
        if PROJECT_NAME in body or "env_file=" in body:
            arguments += f", defaults={self._project.defaults!r}"
        return (
            "from harness import Image, Service, System, Variables\n\n"
            "# Each run reads the values from your shell and these files, so that no plan contains them.\n"
            f"variables = Variables({arguments})\n\n\n{body}\n\n"
        )

    def _translate(self) -> dict[str, Translation]:
        project = self._project
        if len(project.services) > SERVICES_MAX:
            raise UserError(f"{self.files[0]} has more than the limit of {SERVICES_MAX} services")
        services = {}
        for name in project.services:
            with project.about(name):
                service = Translation(project, name)
                self._start_s = max(self._start_s, service.patience_s())
                if service.replicas > 0:
                    services[name] = service
                else:
                    project.note("the whole service: it has no replicas")
        return services

    def _mark_jobs(self, chosen: Mapping[str, bool]) -> None:
        for name in chosen.keys() - self._services.keys():
            raise UserError(f"{self.files[0]} has no active service {name!r}{did_you_mean(name, self._services)}")
        everyone = list(self._services.values())
        for service in everyone:
            restarts = service.restart not in ("", "no")
            once = chosen.get(service.name, runs_once(service, everyone))
            service.service = replace(service.service, once=once, retry=once and restarts)
            with self._project.about(service.name):
                if once and service.replicas > 1:
                    self._project.note("replicas: a service that runs once has only one")
                if restarts and not once:
                    self._project.note("restart: the harness decides when a node restarts")

    def _connect_services(self) -> None:
        for service in self._services.values():
            with self._project.about(service.name):
                awaited = service.service.depends_on
                conditions = {name: self._condition(name, awaited[name]) for name in awaited if name in self._services}
                service.service = replace(service.service, depends_on=conditions)

    def _condition(self, name: str, condition: Condition) -> Condition:
        other = self._services[name]
        if other.service.once and condition == "healthy":
            self._project.note(f"the health of {name}: it runs once, so only its start is awaited")
            return "started"
        return condition
