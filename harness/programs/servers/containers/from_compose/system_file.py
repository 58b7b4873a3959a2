"""Translates a Compose project into the nodes of a system file. ``docs/reference/compose.md`` is the manual.

1. Each service is translated alone, into a ``Translation``.
2. The steps that must see all services refine these in place: which are *jobs* (they run once and exit, and all others
   become nodes), what they wait for, which volumes they share, and which host names they need.
3. Equal services are grouped into roles, and ``source`` writes those as Python.
"""

import math
from collections.abc import Mapping, Sequence
from pathlib import Path

from msgspec.structs import replace

from harness.errors import UserError
from harness.programs.servers.containers.compose.project import PROJECT_NAME, Project
from harness.programs.servers.containers.from_compose.deferred import todays_image
from harness.programs.servers.containers.from_compose.guesses import client_services, dependencies, runs_once
from harness.programs.servers.containers.from_compose.networking import adapt_to_network
from harness.programs.servers.containers.from_compose.roles import group_into_roles
from harness.programs.servers.containers.from_compose.sharing import share_volumes
from harness.programs.servers.containers.from_compose.source import assignment
from harness.programs.servers.containers.from_compose.translation import Translation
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
        self._start_timeout_s = System.start_timeout_s
        self._translations = self._translate()
        translations = list(self._translations.values())
        self._mark_jobs(once or {})
        self._adapt_dependencies()
        share_volumes(project, translations)
        adapt_to_network(project, translations)
        self.images = {translation.name: todays_image(translation.image) for translation in translations}
        """Service -> its image, with today's values of the variables."""
        self.jobs = [translation.name for translation in translations if translation.is_job]
        nodes = [translation for translation in translations if not translation.is_job]
        if not nodes:
            raise UserError(f"{file} has no active service that keeps running; see the options --profile and --node")
        self._all_roles = group_into_roles(translations)
        """Including those of jobs, which have an image but no nodes."""
        self.roles = {role.name: role.nodes for role in self._all_roles if role.nodes}
        """The value of ``System.roles``."""
        self._services = [service for role in self._all_roles for service in role.services]
        self.client_roles = self._roles_of(client_services(nodes))
        self.trusted = self._roles_of(dependencies(nodes))
        self.client_services = [service.name for service in self._services if role_of(service) in self.client_roles]
        images_by_role = {role.name: role.image for role in self._all_roles}
        mistake = next(invalid_services(self._services, self.roles, images_by_role), "")
        if mistake:
            raise UserError(f"{file}: {mistake}")

    def source(self) -> str:
        """The system file's imports, and its class without a client."""
        lines = ["class MyStore(System):", assignment("roles", self.roles)]
        if len(self.roles) > 1:
            lines.append(assignment("client_roles", tuple(self.client_roles)) + "  # clients connect only to these")
        if self.trusted:
            lines.append(assignment("trusted", tuple(self.trusted)) + "  # your application's dependencies")
        if self._start_timeout_s > System.start_timeout_s:
            lines.append(assignment("start_timeout_s", math.ceil(min(self._start_timeout_s, START_S_MAX))))
        lines.append(assignment("image", {role.name: role.image for role in self._all_roles}))
        lines.append(assignment("services", self._services))
        body = "\n".join(lines)
        if "variables" not in body:  # no value refers to one; see from_compose/deferred.py
            return f"from harness import Image, Service, System\n\n\n{body}\n\n"
        arguments = f"__file__, {self._project.env_files!r}"
        if PROJECT_NAME in body or "env_file=" in body:  # either may need the project's name
            arguments += f", defaults={self._project.defaults!r}"
        places = self._project.secrets.places
        if used := {name: place for name, place in places.items() if "${" + name + "}" in body}:
            entries = "".join(f"    {name!r}: {place!r},\n" for name, place in used.items())
            arguments += f", from_compose={{\n{entries}}}"
        return (
            "from harness import Image, Service, System, Variables\n\n"
            "# Each run reads the values from your shell and these files, so that no plan contains them.\n"
            f"variables = Variables({arguments})\n\n\n{body}\n\n"
        )

    def _roles_of(self, nodes: Sequence[Translation]) -> list[str]:
        names = {translation.name for translation in nodes}
        return list(dict.fromkeys(role_of(service) for service in self._services if service.name in names))

    def _translate(self) -> dict[str, Translation]:
        project = self._project
        if len(project.services) > SERVICES_MAX:
            raise UserError(f"{self.files[0]} has more than the limit of {SERVICES_MAX} services")
        translations = {}
        for name in project.services:
            with project.about(name):
                translation = Translation(project, name)
                self._start_timeout_s = max(self._start_timeout_s, translation.health_timeout_s())
                if translation.replicas > 0:
                    translations[name] = translation
                else:
                    project.note("the whole service: it has no replicas")
        return translations

    def _mark_jobs(self, chosen: Mapping[str, bool]) -> None:
        unknown = chosen.keys() - self._translations.keys()
        if unknown:
            name = min(unknown)
            raise UserError(f"{self.files[0]} has no active service {name!r}{did_you_mean(name, self._translations)}")
        everyone = list(self._translations.values())
        for translation in everyone:
            once = chosen.get(translation.name, runs_once(translation, everyone))
            translation.service = replace(translation.service, once=once)
            with self._project.about(translation.name):
                if once and translation.replicas > 1:
                    self._project.note("replicas: a service that runs once has only one")

    def _adapt_dependencies(self) -> None:
        """Drop the dependencies on services that were left out, and weaken the conditions that cannot be awaited."""
        for translation in self._translations.values():
            with self._project.about(translation.name):
                awaited = translation.service.depends_on
                conditions = {
                    name: self._condition(name, awaited[name]) for name in awaited if name in self._translations
                }
                translation.service = replace(translation.service, depends_on=conditions)

    def _condition(self, name: str, condition: Condition) -> Condition:
        other = self._translations[name]
        if other.is_job and condition == "healthy":
            self._project.note(f"the health of {name}: it runs once, so only its start is awaited")
            return "started"
        return condition
