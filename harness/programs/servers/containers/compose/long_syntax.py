"""Rewrites a service in Compose's long syntax, so that merging and translating meet only one spelling of each key.

For example, the volume ``./data:/db:ro`` becomes a mapping with ``type``, ``source``, ``target`` and ``read_only``.
Strings stay *templates*: their variables, such as ``${TAG}``, are expanded only when a run starts.
"""

import posixpath
import re
from collections.abc import Callable
from typing import Any

import msgspec

from harness.programs.servers.containers.compose.document import Replacement
from harness.systems.variables.interpolation import escaped, split_template, variable_names

Expand = Callable[[str], str]
_WORKING_DIRECTORY = re.compile(r"^\$(PWD|\{PWD\})(?=/|$)")
"""Files that use it expect to be started from their own directory, but a replay may start anywhere."""


class LongSyntax:
    """Relative paths get the prefix ``folder``. The methods raise ValueError or TypeError.

    Both callbacks expand a template. Use ``peek`` only to look at the value, and ``expand_for_layout`` if the value
    replaces the template: it tells the user that later changes to the variable have no effect.
    """

    def __init__(self, folder: str, peek: Expand, expand_for_layout: Expand) -> None:
        self._folder = folder
        self._peek = peek
        self._expand_for_layout = expand_for_layout

    def service(self, written: Any) -> Any:
        if isinstance(written, Replacement):
            return Replacement(written.value and self.service(written.value))
        rewriters: dict[str, Callable[[Any], Any]] = {
            "environment": self._environment,
            "build": self._build,
            "extra_hosts": _extra_hosts,
            "env_file": lambda value: [self._env_file(entry) for entry in as_list(value)],
            "volumes": lambda value: [self._volume(entry) for entry in as_list(value)],
            "configs": lambda value: [_file_reference(entry, "/") for entry in as_list(value)],
            "secrets": lambda value: [_file_reference(entry, "/run/secrets") for entry in as_list(value)],
            "depends_on": lambda value: self._as_mapping(value, {"condition": "service_started"}),
            "networks": lambda value: self._as_mapping(value, {}),
        }
        service = dict(as_mapping(written))
        for key, rewrite in rewriters.items():
            value = service.get(key)
            if isinstance(value, Replacement):
                service[key] = Replacement(rewrite(value.value) if value.value else None)
            elif value is not None:
                service[key] = rewrite(value)
        return service

    def path(self, template: str) -> str:
        """Put ``folder`` before a relative path. A path with variables is not normalized, as they may hold slashes."""
        template = _WORKING_DIRECTORY.sub(".", template)
        if self._peek(template).startswith(("/", "~")):
            return template
        if not variable_names(template):
            return posixpath.normpath(f"{escaped(self._folder)}/{template}")
        return template if self._folder == "." else f"{escaped(self._folder)}/{template}"

    def _as_mapping(self, written: Any, default: dict[str, str]) -> Any:
        if isinstance(written, list):
            return {self._expand_for_layout(name): default for name in written}
        return written

    def _environment(self, written: Any) -> Any:
        if not isinstance(written, list):
            return written
        environment: dict[str, str | None] = {}
        for entry in msgspec.convert(written, list[str]):
            name, *value = split_template(entry, "=")
            if "=" in self._peek(name):
                raise ValueError(f"environment: {name} holds both a name and a value; write NAME=${{VALUE}}")
            if self._peek(name):
                environment[self._expand_for_layout(name)] = "=".join(value) if value else None
        return environment

    def _build(self, written: Any) -> dict[str, Any]:
        options = {"context": written} if isinstance(written, str) else as_mapping(written)
        if isinstance(options.get("context"), str):
            return options | {"context": self.path(options["context"])}
        return options | {"default_context": self._folder}

    def _env_file(self, written: Any) -> dict[str, Any]:
        options = {"path": written} if isinstance(written, str) else as_mapping(written)
        return options | {"path": self.path(options.get("path", ""))}

    def _volume(self, written: Any) -> dict[str, Any]:
        volume = self._short_volume(written) if isinstance(written, str) else dict(as_mapping(written))
        volume["target"] = posixpath.normpath(self._expand_for_layout(volume.get("target", "")))
        volume["type"] = self._expand_for_layout(volume.get("type", "volume"))
        if volume["type"] == "bind":
            volume["source"] = self.path(volume.get("source", ""))
        return volume

    def _short_volume(self, written: str) -> dict[str, Any]:
        """Parse ``TARGET``, ``SOURCE:TARGET`` or ``SOURCE:TARGET:MODES``."""
        parts = split_template(written, ":")
        if any(":" in self._peek(part) for part in parts):  # a variable holds several parts
            parts = escaped(self._expand_for_layout(written)).split(":")
        if len(parts) == 1:
            return {"target": parts[0]}
        if len(parts) > 2 and re.match(r"[A-Za-z]:[\\/].*:/", written):  # a Windows drive
            parts[:2] = ["/" + ":".join(parts[:2])]
        source, target, *rest = parts
        modes = self._expand_for_layout(",".join(rest)).split(",")
        is_bind = self._peek(_WORKING_DIRECTORY.sub(".", source)).startswith((".", "/", "~"))
        return {
            "type": "bind" if is_bind else "volume",
            "source": source,
            "target": target,
            "read_only": str("ro" in modes),
            "volume": {"nocopy": "true"} if "nocopy" in modes else {},
        }


def _extra_hosts(written: Any) -> Any:
    if isinstance(written, dict):
        return [f"{name}={address}" for name, addresses in written.items() for address in as_list(addresses)]
    return written


def _file_reference(written: Any, directory: str) -> dict[str, Any]:
    reference = {"source": written} if isinstance(written, str) else as_mapping(written)
    target = reference.get("target") or reference.get("source", "")
    return reference | {"target": target if str(target).startswith("$") else posixpath.join(directory, target)}


def as_list(value: Any) -> list[Any]:
    if value is None:
        return []
    return value if isinstance(value, list) else [value]


def as_mapping(value: Any) -> dict[str, Any]:
    return msgspec.convert(value or {}, dict[str, Any])
