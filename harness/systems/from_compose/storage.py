"""Sorts a service's volumes, configs and secrets into the simulated disk, read-only mounts and generated files."""

import os
import re
from pathlib import Path

from harness.compose.long_syntax import as_mapping
from harness.compose.model import Definition, FileReference, Volume
from harness.compose.project import Project
from harness.systems.container import RESERVED, SCRATCH_VOLUMES
from harness.systems.from_compose.deferred import DeferredText, deferred_text

DATA = re.compile(r"data|db|var/lib|stor|state|wal|raft|log|snap|bitnami|persist", re.IGNORECASE)
CONFIGURATION = re.compile(
    r"^/etc/|initdb|entrypoint|\.d$|[/_-](conf|config|cert|ssl|tls|script|init|plugin|secret|migration|bin|sql)s?(/|$)"
)
"""Paths in the container. A writable directory of the host holds data if only ``DATA`` matches, or if it is empty."""
HOST_INTERNALS = re.compile(r"/|/(proc|sys|dev|run|var/run|var/lib/docker)(/.*)?")


class Storage:
    def __init__(self, project: Project, service: Definition) -> None:
        self._project = project
        self.volumes: list[str] = []
        self.mounts: dict[str, str] = {}
        self.files: dict[str, str] = {}
        self.sources: list[str] = []
        """The names and host directories behind ``volumes``.
        Under Compose, services that name the same one share it."""
        for volume in service.volumes:
            self._add_volume(volume)
        for reference in service.configs:
            self._add_file("configs", reference)
        for reference in service.secrets:
            self._add_file("secrets", reference)

    def _add_volume(self, volume: Volume) -> None:
        project = self._project
        target = volume.target
        if not target.startswith("/"):
            raise ValueError(f"the volume at {target!r} has no absolute path in the container")
        declared = as_mapping(project.section("volumes").get(project.expand(volume.source)))
        in_memory = "tmpfs" in (volume.type, as_mapping(declared.get("driver_opts")).get("type"))
        if volume.type == "bind" and target in SCRATCH_VOLUMES:
            project.note(f"the mount at {target}: the node has its own; mount single files below it instead")
        elif in_memory or target in SCRATCH_VOLUMES:
            project.note(f"the volume {target}: it is an ordinary directory, and a restart does not empty it")
        elif volume.type not in ("bind", "volume") or any(map(Path(target).is_relative_to, RESERVED)):
            project.note(f"the {volume.type} mount at {target}")
        elif volume.type == "bind":
            self._add_bind(volume)
        else:
            self._add_disk(volume)
            options = [*volume.volume, *(key for key in ("external", "driver_opts") if declared.get(key))]
            if project.is_true(volume.read_only):
                options.append("read_only")
            if options:
                project.note(f"{', '.join(options)} of the volume {target}: it is a new disk with the image's files")

    def _add_disk(self, volume: Volume) -> None:
        self.volumes.append(volume.target)
        if volume.source:
            self.sources.append(volume.source)

    def _add_bind(self, volume: Volume) -> None:
        project = self._project
        target = volume.target
        source = deferred_text(project, volume.source)
        path = self._on_host(source)
        read_only = project.is_true(volume.read_only)
        if HOST_INTERNALS.fullmatch(os.path.normpath(source)):
            project.note(f"the mount at {target}: nodes do not get the host's {volume.source}")
        elif not read_only and _holds_data(path, target):
            self._add_disk(volume)
            project.note(f"the host's directory at {target}: the node gets a new simulated disk there instead")
        elif os.access(path, os.R_OK) and (path.is_file() or path.is_dir()):
            self.mounts[target] = source
            if not read_only:
                project.note(f"writing to {target}: the host's files are mounted read-only")
        else:
            project.note(f"the mount at {target}: {volume.source} is not a readable file or directory here")

    def _add_file(self, section: str, reference: FileReference) -> None:
        project = self._project
        name = project.freeze(reference.source)
        if name not in project.section(section):
            raise ValueError(f"{name!r} is not defined under the top-level `{section}`")
        declared = as_mapping(project.section(section)[name])
        target = str(Path("/run/secrets" if section == "secrets" else "/", project.freeze(reference.target)))
        if reference.uid or reference.gid or reference.mode:
            project.note(f"the owner and mode of {target}")
        if "file" in declared:
            source = deferred_text(project, declared["file"])
            if not os.access(self._on_host(source), os.R_OK):
                project.note(f"{declared['file']} is missing; create it before a run")
            if section == "secrets":
                source = DeferredText(source, f"variables.secret_file({source!r})")
            self.mounts[target] = source
        elif "content" in declared:
            self.files[target] = deferred_text(project, declared["content"])
        elif "environment" in declared:
            self.files[target] = deferred_text(project, f"${{{project.freeze(declared['environment'])}}}")
        else:
            project.note(f"{section}: {name} is external; add a file for {target} to `mounts`")

    def _on_host(self, source: str) -> Path:
        return self._project.target / os.path.expanduser(source)  # noqa: PTH111 (it accepts an unknown user)


def _holds_data(path: Path, target: str) -> bool:
    if CONFIGURATION.search(target):
        return False
    if not os.access(path, os.R_OK):  # Compose would create it, or a container has taken it over
        return not Path(target).suffix[1:].isalpha()
    return path.is_dir() and (bool(DATA.search(target)) or not any(path.iterdir()))
