"""Translates a service's volumes, configs and secrets into the fields of its ``Image``.

    a named volume, or a bind mount of data     ``volumes``: a new directory on the node's simulated disk
    any other bind mount                        ``mounts``, and ``writable_mounts`` unless it is read-only
    a config or a secret in a file              ``mounts``
    a config or a secret that is given inline   ``files``

Whatever differs from Docker gets a *note*. ``torture init`` prints these as a list of what it has not translated, so
each has the form "WHAT" or "WHAT: why".
"""

import os
import re
from pathlib import Path
from typing import Any, NamedTuple

from harness.programs.servers.containers.compose.long_syntax import as_mapping
from harness.programs.servers.containers.compose.model import Definition, FileReference, Volume
from harness.programs.servers.containers.compose.project import Project
from harness.programs.servers.containers.from_compose.data_paths import holds_data, is_empty, looks_like_file
from harness.programs.servers.containers.from_compose.deferred import deferred_text, secret_path
from harness.systems.launching.container import RESERVED, SCRATCH_VOLUMES

HOST_INTERNALS = re.compile(r"/|/(proc|sys|dev|run|var/run|var/lib/docker)(/.*)?")


class Shareable(NamedTuple):
    """A directory that brings no files from the host, so services that name it may use it to exchange their own.

    ``sharing.py`` decides that once all services are known. Its note must wait for that decision.
    """

    source: str
    target: str
    read_only: bool
    note_unless_shared: str
    is_missing: bool
    """It should hold the user's files, but has none."""


class Storage:
    """The storage of one service. Lists and keys are paths in the container. Raises ValueError."""

    def __init__(self, project: Project, service: Definition) -> None:
        self._project = project
        self.volumes: list[str] = []
        self.mounts: dict[str, str] = {}
        self.writable_mounts: list[str] = []
        self.files: dict[str, str] = {}
        self.shareable: list[Shareable] = []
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
        note = _note_if_left_out(volume, declared)
        if note:
            project.note(note)
        elif volume.type == "bind":
            self._add_bind(volume)
        else:
            self._add_disk(volume)
            self._note_ignored_options(volume, declared)

    def _note_ignored_options(self, volume: Volume, declared: dict[str, Any]) -> None:
        options = list(volume.volume)  # those under the key `volume`, such as nocopy
        options += [key for key in ("external", "driver_opts") if declared.get(key)]
        if self._is_read_only(volume):
            options.append("read_only")
        if options:
            names = ", ".join(options)
            self._project.note(f"{names} of the volume {volume.target}: it is new, and has the image's files")

    def _add_bind(self, volume: Volume) -> None:
        target = volume.target
        source = deferred_text(self._project, volume.source)
        path = self._on_host(source)
        is_writable = not self._is_read_only(volume)
        if HOST_INTERNALS.fullmatch(os.path.normpath(source)):
            self._project.note(f"the mount at {target}: nodes do not get the host's {volume.source}")
        elif is_writable and holds_data(path, volume.source, target):
            note = f"the host's directory at {target}: the node gets a new simulated disk there instead"
            self._add_disk(volume, note)
        elif os.access(path, os.R_OK) and (path.is_file() or path.is_dir()):
            self._add_mount(volume, source)
        else:
            self._leave_out_unreadable(volume)

    def _add_disk(self, volume: Volume, note: str = "") -> None:
        self.volumes.append(volume.target)
        if volume.source:  # no other service can name an anonymous volume
            self._add_shareable(volume, note, is_missing=False)

    def _add_mount(self, volume: Volume, source: str) -> None:
        self.mounts[volume.target] = source
        note = ""
        if not self._is_read_only(volume):
            self.writable_mounts.append(volume.target)
            note = f"writing to {volume.target}: the node changes its own copy, which disk faults do not affect"
        path = self._on_host(source)
        if path.is_dir() and is_empty(path):
            self._add_shareable(volume, note, is_missing=True)
        elif note:
            self._project.note(note)

    def _leave_out_unreadable(self, volume: Volume) -> None:
        note = f"the mount at {volume.target}: {volume.source} is not a readable file or directory here"
        if looks_like_file(volume.target):
            self._project.note(note)
        else:  # a job may fill the directory, for example with certificates
            self._add_shareable(volume, note, is_missing=True)

    def _add_shareable(self, volume: Volume, note: str, *, is_missing: bool) -> None:
        self.shareable.append(Shareable(volume.source, volume.target, self._is_read_only(volume), note, is_missing))

    def _is_read_only(self, volume: Volume) -> bool:
        return self._project.is_true(volume.read_only)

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
                source = secret_path(source)
            self.mounts[target] = source
        elif "content" in declared:
            self.files[target] = deferred_text(project, declared["content"])
        elif "environment" in declared:
            variable = project.expand_for_layout(declared["environment"])
            self.files[target] = deferred_text(project, "${" + variable + "}")
        else:
            project.note(f"{section}: {name} is external; add a file for {target} to `mounts`")

    def _on_host(self, source: str) -> Path:
        return self._project.target / os.path.expanduser(source)  # noqa: PTH111 (it accepts an unknown user)


def _note_if_left_out(volume: Volume, declared: dict[str, Any]) -> str:
    """Empty if the volume can be translated. ``declared`` is its entry under the top-level ``volumes``."""
    target = volume.target
    in_memory = "tmpfs" in (volume.type, as_mapping(declared.get("driver_opts")).get("type"))
    if volume.type == "bind" and target in SCRATCH_VOLUMES:
        return f"the mount at {target}: the node has its own; mount single files below it instead"
    if in_memory or target in SCRATCH_VOLUMES:
        return f"the volume {target}: it is an ordinary directory, and a restart does not empty it"
    if volume.type not in ("bind", "volume") or any(map(Path(target).is_relative_to, RESERVED)):
        return f"the {volume.type} mount at {target}"
    return ""
