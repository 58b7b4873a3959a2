"""Sorts a service's volumes, configs and secrets into the simulated disk, mounts and generated files."""

import os
import re
from pathlib import Path
from typing import NamedTuple

from harness.compose.long_syntax import as_mapping
from harness.compose.model import Definition, FileReference, Volume
from harness.compose.project import Project
from harness.systems.container import RESERVED, SCRATCH_VOLUMES
from harness.systems.from_compose.deferred import DeferredText, deferred_text

DATA = re.compile(
    r"data|db|var/lib|stor|state|raft|snap|bitnami|persist|disk"
    r"|(log|wal)(dir|file)?s?(?![a-z])",  # binlog and waldir, but not logstash or wallet
    re.IGNORECASE,
)
CONFIGURATION = re.compile(
    r"^/etc/|initdb|entrypoint|\.d$|[/_-](conf|config|cert|ssl|tls|script|init|plugin|secret|migration|bin|sql)s?(/|$)"
)
"""Paths in the container. A writable directory of the host holds data if only ``DATA`` matches, or if it is empty."""
DATA_SOURCE = re.compile(r"(?<![a-z])data(?![a-z])")
HOST_INTERNALS = re.compile(r"/|/(proc|sys|dev|run|var/run|var/lib/docker)(/.*)?")


class Attachment(NamedTuple):
    """A named volume, or a directory of the host whose content is not used. Services that name it may share it."""

    source: str
    target: str
    read_only: bool
    note: str = ""
    """What to note if it is not shared."""
    is_missing: bool = False
    """It should hold the user's files, but has none."""


class Storage:
    def __init__(self, project: Project, service: Definition) -> None:
        self._project = project
        self.volumes: list[str] = []
        self.mounts: dict[str, str] = {}
        self.files: dict[str, str] = {}
        self.writable_mounts: list[str] = []
        self.attachments: list[Attachment] = []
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
                project.note(f"{', '.join(options)} of the volume {target}: it is new, and has the image's files")

    def _add_disk(self, volume: Volume, note: str = "") -> None:
        self.volumes.append(volume.target)
        if volume.source:
            read_only = self._project.is_true(volume.read_only)
            self.attachments.append(Attachment(volume.source, volume.target, read_only, note))

    def _add_bind(self, volume: Volume) -> None:
        project = self._project
        target = volume.target
        source = deferred_text(project, volume.source)
        path = self._on_host(source)
        read_only = project.is_true(volume.read_only)
        if HOST_INTERNALS.fullmatch(os.path.normpath(source)):
            project.note(f"the mount at {target}: nodes do not get the host's {volume.source}")
        elif not read_only and _holds_data(path, volume):
            self._add_disk(
                volume, f"the host's directory at {target}: the node gets a new simulated disk there instead"
            )
        elif os.access(path, os.R_OK) and (path.is_file() or path.is_dir()):
            self.mounts[target] = source
            note = ""
            if not read_only:
                self.writable_mounts.append(target)
                note = f"writing to {target}: the node changes its own copy, which disk faults do not affect"
            if path.is_dir() and _is_empty(path):
                self.attachments.append(Attachment(volume.source, target, read_only, note, is_missing=True))
            elif note:
                project.note(note)
        else:
            note = f"the mount at {target}: {volume.source} is not a readable file or directory here"
            if _looks_like_file(target):
                project.note(note)
            else:
                self.attachments.append(Attachment(volume.source, target, read_only, note, is_missing=True))

    def _add_file(self, section: str, reference: FileReference) -> None:
        project = self._project
        name = project.expand_for_layout(reference.source)
        if name not in project.section(section):
            raise ValueError(f"{name!r} is not defined under the top-level `{section}`")
        declared = as_mapping(project.section(section)[name])
        target = str(Path("/run/secrets" if section == "secrets" else "/", project.expand_for_layout(reference.target)))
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
            self.files[target] = deferred_text(project, f"${{{project.expand_for_layout(declared['environment'])}}}")
        else:
            project.note(f"{section}: {name} is external; add a file for {target} to `mounts`")

    def _on_host(self, source: str) -> Path:
        return self._project.target / os.path.expanduser(source)  # noqa: PTH111 (it accepts an unknown user)


def looks_like_data(source: str, target: str) -> bool:
    if CONFIGURATION.search(target):
        return False
    return bool(DATA.search(target) or DATA_SOURCE.search("/".join(Path(source).parts[-2:])))


def _holds_data(path: Path, volume: Volume) -> bool:
    if CONFIGURATION.search(volume.target):
        return False
    if not os.access(path, os.R_OK):  # Compose would create it, or a container has taken it over
        return not _looks_like_file(volume.target)
    return path.is_dir() and (looks_like_data(volume.source, volume.target) or _is_empty(path))


def _looks_like_file(target: str) -> bool:
    return Path(target).suffix[1:].isalpha()


def _is_empty(directory: Path) -> bool:
    return all(entry.name in (".gitkeep", ".gitignore", ".keep") for entry in directory.iterdir())
