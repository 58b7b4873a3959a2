"""Translate a Compose file: each service becomes a role with an image. Untranslatable keys are reported as notes."""

import os
import re
import shlex
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any

import msgspec
import yaml

from harness.errors import UserError
from harness.images.cache import local_image
from harness.systems.container import SCRATCH_VOLUMES
from harness.systems.image import HOSTNAME, Image

BYTES_MAX, VALUES_MAX = 1 << 20, 100_000
VARIABLE = re.compile(
    r"\$(?:\$|(?P<bare>[A-Za-z_]\w*)|\{(?P<name>\w+)(?:(?P<how>:?[-?+])(?P<word>(?:[^{}]|\{[^{}]*\})*))?\})"
)
DATA = re.compile(r"data|db|var/lib|stor|state|wal|raft|log|snap", re.IGNORECASE)
"""A bind mount whose path in the container matches this is assumed to hold data, not configuration."""
REASONS = {
    **dict.fromkeys(("ports", "expose"), "clients reach the service's own ports, at node.address"),
    "depends_on": "all nodes start together; put steps that must follow the start into setup()",
    "healthcheck": "define ready() if a read does not show that a node is ready",
    "restart": "the harness decides when a node restarts",
    "build": "build the image first, and name it or its archive in `image`",
}


class Service(msgspec.Struct):
    """The keys of a Compose service that can be translated."""

    image: str = ""
    command: str | list[str] | None = None
    entrypoint: str | list[str] | None = None
    environment: dict[str, str | None] | list[str] | None = None
    env_file: str | list[str | dict[str, str]] | None = None
    volumes: list[str | dict[str, Any]] | None = None
    user: str | None = None
    working_dir: str | None = None
    hostname: str = ""
    container_name: str = ""
    networks: list[str] | dict[str, dict[str, Any] | None] | None = None
    deploy: dict[str, Any] | None = None
    scale: str = "1"


class Compose:
    """A translated Compose file. Paths become relative to ``target``, the system file's directory. Raises UserError."""

    def __init__(self, file: Path, target: Path) -> None:
        self._file, self._target = file, target
        self.roles: dict[str, int] = {}
        self.images: dict[str, Image] = {}
        self.notes: dict[str, list[str]] = {}
        """What was not translated -> the services that it concerns."""
        self._volume_users: dict[str, str] = {}
        self._variables = dict(os.environ)
        self._variables = self._env_file(".env", required=False) | self._variables
        top = _load(file)
        if not isinstance(top, dict) or not isinstance(services := top.get("services"), dict):
            raise UserError(f"{file} has no `services`, so it is not a Compose file")
        for key in top:
            if key not in ("services", "version", "name", "volumes", "networks") and not str(key).startswith("x-"):
                self._note("", str(key))
        for name, written in services.items():
            try:
                self._add(
                    str(name), self._interpolated(written, str(name)), top.get("name") or file.resolve().parent.name
                )
            except (msgspec.ValidationError, ValueError, TypeError) as error:
                raise UserError(f"{file}: service {name!r}: {error}") from None
        if not self.roles:
            raise UserError(f"{file} has no service with an image")
        published = {self.images[name].name for name in self.roles if services[name].get("ports")}
        self.client_roles = [name for name, image in self.images.items() if not published or image.name in published]
        """The roles that clients connect to: the services that publish ports, and any others that use the same images."""

    def _note(self, service: str, text: str) -> None:
        self.notes[text] = list(filter(None, dict.fromkeys([*self.notes.get(text, ()), service])))

    def _add(self, name: str, written: Any, project: str) -> None:
        service = msgspec.convert(written, Service)
        replicas = int((service.deploy or {}).get("replicas", service.scale))
        if written.get("profiles") or replicas < 1 or not (service.image or "build" in written):
            self._note(name, "the whole service: it has a profile, no replicas or no image")
            return
        for key in (*written, *(f"deploy.{key}" for key in service.deploy or ())):
            if key not in (*Service.__struct_fields__, "deploy.replicas") and not str(key).startswith("x-"):
                self._note(name, f"{key}: {REASONS[key]}" if key in REASONS else str(key))
        image = service.image or f"{project}-{name}".lower()
        if local := local_image(image, self._file.parent):
            image = f"{self._relative(local[0])}:{local[1]}".rstrip(":")
        volumes, mounts = self._volumes(name, service.volumes or [])
        self.roles[name] = replicas
        self.images[name] = Image(
            image,
            entrypoint=_words(service.entrypoint),
            cmd=_words(service.command),
            env=self._environment(name, service),
            user=service.user,
            working_dir=service.working_dir,
            more_volumes=volumes or (),
            mounts=mounts,
            hostnames=list(dict.fromkeys(self._hostnames(name, service))),
        )

    def _hostnames(self, name: str, service: Service) -> Iterator[str]:
        names = [service.hostname, name, service.container_name]
        for network in service.networks.values() if isinstance(service.networks, dict) else ():
            names += msgspec.convert((network or {}).get("aliases", []), list[str])
            for key in sorted(map(str, (network or {}).keys() - {"aliases"})):
                self._note(
                    name, f"networks.{key}: all nodes share one network, with addresses that the harness assigns"
                )
        for one in filter(None, names):
            if not re.match(HOSTNAME, one):
                raise ValueError(f"{one!r} is not a host name")
            yield one

    def _environment(self, name: str, service: Service) -> dict[str, str]:
        found: dict[str, str] = {}
        for file in [service.env_file] if isinstance(service.env_file, str) else service.env_file or ():
            options = file if isinstance(file, dict) else {"path": file}
            found |= self._env_file(options.get("path", ""), required=options.get("required") != "false")
        listed = service.environment or {}
        if isinstance(listed, list):
            listed = {key: value if equals else None for key, equals, value in (one.partition("=") for one in listed)}
        for key, value in listed.items():
            if (value := self._variables.get(key) if value is None else value) is not None:
                found[key] = value
        return found

    def _env_file(self, name: str, *, required: bool) -> dict[str, str]:
        path, found = self._file.parent / name, dict[str, str]()
        for line in _text(path).splitlines() if required or path.is_file() else ():
            if match := re.match(
                r"""\s*(?:export\s+)?([\w.-]+)\s*=\s*(?:'(.*?)'|"(.*?)(?<!\\)"|(.*?))\s*(\s#.*)?$""", line
            ):
                text = match[4] or (match[3] or "").replace('\\"', '"').replace("\\n", "\n")
                found[match[1]] = match[2] or self._interpolated(text, "", found)
        return found

    def _volumes(self, name: str, listed: list[str | dict[str, Any]]) -> tuple[list[str], dict[str, str]]:
        volumes, mounts = [], {}
        for one in listed:
            if isinstance(one, str):
                source, target, mode = [*([] if ":" in one else [""]), *one.split(":"), ""][:3]
                is_bind, read_only = source.startswith((".", "/", "~")), "ro" in mode.split(",")
            else:
                source, target = str(one.get("source", "")), str(one.get("target", ""))
                is_bind, read_only = one.get("type") == "bind", one.get("read_only") == "true"
            path = self._file.parent / os.path.expanduser(source)  # noqa: PTH111
            has_content = path.is_file() or (path.is_dir() and any(path.iterdir()) and not DATA.search(target))
            if not target.startswith("/"):
                raise ValueError(f"the volume {one!r} has no absolute path in the container")
            if target in SCRATCH_VOLUMES or (isinstance(one, dict) and one.get("type") == "tmpfs"):
                self._note(name, f"the volume {target}: it is an ordinary directory of the node")
            elif is_bind and (has_content or (read_only and path.is_dir())):
                mounts[target] = self._relative(path)
                if not read_only:
                    self._note(name, f"writing to {target}: the host's files are mounted read-only")
            elif is_bind and (read_only or (Path(target).suffix and not path.is_dir())):
                self._note(name, f"the mount at {target}: {source} is not a file or directory here")
            else:
                volumes.append(target)
                if is_bind:
                    self._note(name, f"the host's directory at {target}: the node gets a simulated disk there instead")
                if source and self._volume_users.setdefault(source, name) != name:
                    self._note(name, f"sharing the volume {source}: each node has its own disk")
        return volumes, mounts

    def _relative(self, path: Path) -> str:
        inside = path.resolve().is_relative_to(self._file.resolve().parent.parent)
        return os.path.relpath(path.resolve(), self._target.resolve()) if inside else str(path.resolve())

    def _interpolated(self, value: Any, service: str, more: dict[str, str] | None = None) -> Any:
        def replace(match: re.Match[str]) -> str:
            if (name := match["bare"] or match["name"]) is None:
                return "$"
            found, how = self._variables.get(name, (more or {}).get(name)), match["how"] or ""
            is_set = bool(found) if how.startswith(":") else found is not None
            if how.endswith("+" if is_set else "-"):
                return str(self._interpolated(match["word"], service, more))
            if not is_set and not how.endswith("+"):
                self._note(service, f"the variable {name}: it is not set, so it was replaced by nothing")
            return found or ""

        if isinstance(value, dict):
            return {key: self._interpolated(one, service) for key, one in value.items()}
        if isinstance(value, list):
            return [self._interpolated(one, service) for one in value]
        return VARIABLE.sub(replace, value) if isinstance(value, str) else value


def _words(command: str | list[str] | None) -> list[str] | None:
    return shlex.split(command) if isinstance(command, str) else command


def _text(file: Path) -> str:
    try:
        if file.stat().st_size > BYTES_MAX:
            raise UserError(f"{file} is larger than the limit of {BYTES_MAX >> 20} MB")
        data = file.read_bytes()
        return data.decode("utf-16" if data[:2] in (b"\xff\xfe", b"\xfe\xff") else "utf-8-sig")
    except (OSError, ValueError) as error:
        raise UserError(f"{file} cannot be read: {getattr(error, 'strerror', error)}") from None


def _load(file: Path) -> Any:
    """Parse the YAML file. Scalars stay strings, because YAML 1.1 would turn ``no`` into False and ``010`` into 8."""

    @cache
    def size(node: Any) -> int:
        children = [] if isinstance(node.value, str) else node.value
        return 1 + sum(sum(map(size, one)) if isinstance(one, tuple) else size(one) for one in children)

    try:
        loader = yaml.SafeLoader(_text(file))
        loader.yaml_implicit_resolvers = {
            first: [one for one in resolvers if one[0].endswith((":null", ":merge"))]
            for first, resolvers in loader.yaml_implicit_resolvers.items()
        }
        if (document := loader.get_single_node()) is not None and size(document) > VALUES_MAX:
            raise UserError(f"{file} has more than {VALUES_MAX:,} values once its aliases are expanded")
        return document and loader.construct_document(document)
    except (yaml.YAMLError, RecursionError, ValueError) as error:
        raise UserError(f"{file} is not valid YAML: {' '.join(str(error).split())}") from None
