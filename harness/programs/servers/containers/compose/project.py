"""Loads a Compose project: its files with their overrides, ``include`` and ``extends``, and the active profiles.

``torture init`` translates the project into a *system file*
(``harness/programs/servers/containers/from_compose/system_file.py``). Strings stay *templates*, such as ``${TAG}``,
which that file expands at each run. *Notes* tell the user what the translation leaves out.
"""

import os
import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import Any

import msgspec

from harness.errors import UserError
from harness.programs.servers.containers.compose.document import read_documents
from harness.programs.servers.containers.compose.long_syntax import LongSyntax, as_list, as_mapping
from harness.programs.servers.containers.compose.merging import merge, without_tags
from harness.programs.servers.containers.compose.model import Definition
from harness.systems.variables.interpolation import interpolate, variable_names
from harness.systems.variables.literal_secrets import LiteralSecrets
from harness.systems.variables.variables import Variables

USUAL_FILES = ("compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml")
OVERRIDE_FILES = [f"{stem}.override.{kind}" for stem in ("compose", "docker-compose") for kind in ("yml", "yaml")]
KNOWN_SECTIONS = ("services", "version", "name", "volumes", "networks", "configs", "secrets")
PROJECT_NAME = "COMPOSE_PROJECT_NAME"
DEPTH_MAX = 20
"""How long a chain of ``extends`` or ``include`` may be."""
FILES_MAX = 200
WHOLE_PROJECT = ""
"""In place of a service's name."""


class Project:
    """Paths become relative to ``target``, the directory of the system file. Raises UserError."""

    def __init__(
        self, files: Sequence[Path], target: Path, profiles: Sequence[str] = (), env_files: Sequence[Path] = ()
    ) -> None:
        self.target = target.resolve()
        self.folder = files[0] if files[0].is_dir() else files[0].parent
        self.notes: dict[str, list[str]] = {}
        """What was not translated -> the services that it concerns."""
        self._current_service = WHOLE_PROJECT
        self._files_loaded = 0
        self._documents = cache(self._read)
        self.secrets = LiteralSecrets()
        self.env_files = [self.relative(file) for file in env_files or [self.folder / ".env"]]
        self.defaults: dict[str, str] = {PROJECT_NAME: self.folder.resolve().name}
        self.variables = Variables(
            self.target / "system.py", self.env_files, self.defaults, self._note_unset, self.secrets.places
        )
        self.files = list(files) if len(files) > 1 else self._with_override(files[0])
        self.services: dict[str, Definition] = {}
        """The services that ``docker compose up`` would start."""
        with self.about(WHOLE_PROJECT):
            # The shell and .env take precedence over the last file's `name`, and that over the folder's name.
            # ``variables`` reads ``defaults``, so each `name` can refer to the previous one.
            for template in self._name_templates():
                self.defaults[PROJECT_NAME] = self.expand(template)
            self.name = _normalized_name(self.variables.get(PROJECT_NAME) or "")
            self.defaults[PROJECT_NAME] = self.name
            self.written = self.secrets.conceal(self._load(self.files, self.folder, depth=0))
            """All files merged, in the long syntax, with variables in the place of secrets."""
            self._select_services(profiles or (self.variables.get("COMPOSE_PROFILES") or "").split(","))

    @contextmanager
    def about(self, service: str) -> Iterator[None]:
        """Attribute notes and errors to this service."""
        outer, self._current_service = self._current_service, service
        try:
            yield
        except (msgspec.ValidationError, ValueError, TypeError) as error:
            where = f"service {service!r}: " if service else ""
            raise UserError(f"{' + '.join(map(str, self.files))}: {where}{error}") from None
        finally:
            self._current_service = outer

    def note(self, text: str) -> None:
        services = self.notes.setdefault(text, [])
        if self._current_service and self._current_service not in services:
            services.append(self._current_service)

    def expand(self, template: str) -> str:
        return interpolate(template, self.variables.get, self._note_unset)

    def expand_for_layout(self, template: str) -> str:
        """Expand a template whose value decides the structure of the system file, such as a number of replicas.

        A run cannot expand it again, so the user gets a note.
        """
        for name in variable_names(template):
            self.note(f"the variable {name} decides the layout, so run init again if you change it")
        return self.expand(template)

    def is_true(self, template: str) -> bool:
        return self.expand_for_layout(template).lower() in ("true", "yes", "y", "on")

    def section(self, name: str) -> dict[str, Any]:
        return as_mapping(self.written.get(name))

    def relative(self, path: Path) -> str:
        return os.path.relpath(path.parent.resolve() / path.name, self.target)

    def _read(self, file: Path) -> list[Any]:
        documents = read_documents(file)
        self.secrets.add_file(self.relative(file), documents)
        return documents

    def _note_unset(self, name: str) -> None:
        self.note(f"the variable {name} is not set; it is empty unless you set it before a run")

    def _with_override(self, path: Path) -> list[Path]:
        """The files that ``docker compose`` reads in this directory, unless ``path`` has an unusual name."""
        listed = self.variables.get("COMPOSE_FILE")
        if listed and path.is_dir():
            return [path / name for name in listed.split(self.variables.get("COMPOSE_PATH_SEPARATOR") or ":")]
        if listed:
            self.note("COMPOSE_FILE: it applies only if you pass the project's directory to --compose")
        if path.is_dir():
            path = next((path / name for name in USUAL_FILES if (path / name).is_file()), path / USUAL_FILES[0])
        overrides = [self.folder / name for name in OVERRIDE_FILES if (self.folder / name).is_file()]
        return [path, *overrides[:1]] if path.name in USUAL_FILES else [path]

    def _name_templates(self) -> Iterator[str]:
        for file in self.files:
            for document in self._documents(file):
                if isinstance(document, dict) and document.get("name"):
                    yield document["name"]

    def _select_services(self, profiles: Sequence[str]) -> None:
        """Fill ``services`` with those that have no profile, or an active one."""
        if not self.section("services"):
            raise ValueError("it has no `services`; if it is a Compose file of version 1, indent it below that key")
        for key in self.written:
            if key not in KNOWN_SECTIONS and not key.startswith("x-"):
                self.note(key)
        active = {profile.strip() for profile in profiles}
        for name, written in self.section("services").items():
            with self.about(name):
                service = msgspec.convert(
                    {key: value for key, value in written.items() if value is not None}, Definition
                )
                wanted = [self.expand_for_layout(profile) for profile in service.profiles]
                if wanted and active.isdisjoint([*wanted, "*"]):
                    self.note(f"the whole service: add --profile {wanted[0]} to include it")
                else:
                    self.services[name] = service

    def _load(self, files: Sequence[Path], folder: Path, depth: int) -> dict[str, Any]:
        """Merge files whose paths are relative to ``folder``."""
        self._files_loaded += len(files)
        if depth > DEPTH_MAX or self._files_loaded > FILES_MAX:
            raise ValueError(f"`include` forms a cycle, or passes the limit of {DEPTH_MAX} levels or {FILES_MAX} files")
        merged: dict[str, Any] = {}
        for file in files:
            for written in self._documents(file):
                document = self._in_long_syntax(as_mapping(written), folder)
                for entry in as_list(document.pop("include", None)):
                    merged = merge(merged, self._include(entry, folder, depth))
                merged = merge(merged, document)
        return merged

    def _include(self, entry: Any, folder: Path, depth: int) -> dict[str, Any]:
        """Load one entry of ``include``: a path, or a mapping with options."""
        options = {"path": entry} if isinstance(entry, str) else as_mapping(entry)
        files = [folder / self.expand_for_layout(path) for path in as_list(options.get("path") or "")]
        own_folder = files[0].parent
        if "project_directory" in options:
            own_folder = folder / self.expand_for_layout(options["project_directory"])
        has_own_env = own_folder.resolve() != self.folder.resolve() and (own_folder / ".env").is_file()
        if has_own_env or "env_file" in options:
            self.note(f"the environment file of the included {files[0]}: pass it and .env with --env-file")
        return self._load(files, own_folder, depth + 1)

    def _in_long_syntax(self, document: dict[str, Any], folder: Path) -> dict[str, Any]:
        rewritten: dict[str, Any] = document | {"services": {}}
        services = as_mapping(document.get("services"))
        for name in services:
            with self.about(name):
                rewritten["services"][name] = self._resolve_extends(name, services, folder, depth=0)
        for section in ("configs", "secrets"):
            rewritten[section] = entries = dict(as_mapping(document.get(section)))
            for name, entry in entries.items():
                if isinstance(entry, dict) and "file" in entry:
                    entries[name] = entry | {"file": self._syntax(folder).path(entry["file"])}
        return rewritten

    def _resolve_extends(self, name: str, services: dict[str, Any], folder: Path, depth: int) -> Any:
        """Return the service in the long syntax, merged onto the chain of services that it extends."""
        if name not in services:
            raise ValueError(f"it extends {name!r}, which is not defined")
        if depth > DEPTH_MAX:
            raise ValueError(f"`extends` forms a cycle, or a chain longer than the limit of {DEPTH_MAX}")
        service = self._syntax(folder).service(services[name])
        if not isinstance(service, dict) or "extends" not in service:
            return service
        extends = service.pop("extends")
        options = {"service": extends} if isinstance(extends, str) else as_mapping(extends)
        if "file" in options:
            file = folder / self.expand_for_layout(options["file"])
            folder = file.parent
            document = as_mapping(next(iter(self._documents(file)), None))
            services = as_mapping(document.get("services"))
        base = self._resolve_extends(self.expand_for_layout(options.get("service", "")), services, folder, depth + 1)
        return merge(without_tags(base), service)

    def _syntax(self, folder: Path) -> LongSyntax:
        return LongSyntax(self.relative(folder), self.expand, self.expand_for_layout)


def _normalized_name(name: str) -> str:
    return re.sub(r"[^a-z0-9_-]", "", name.lower()).lstrip("_-")
