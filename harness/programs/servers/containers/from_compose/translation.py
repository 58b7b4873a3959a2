"""Translates one service of a Compose project. Every key is either translated, without effect, or noted."""

import re
from collections.abc import Iterator

import msgspec

from harness.programs.servers.containers.compose.long_syntax import as_mapping
from harness.programs.servers.containers.compose.model import Definition, EnvFile
from harness.programs.servers.containers.compose.project import Project
from harness.programs.servers.containers.from_compose.deferred import DeferredEnvironment, deferred_text, deferred_words
from harness.programs.servers.containers.from_compose.storage import Storage
from harness.programs.servers.containers.images.cache import FILE_NAME, local_image
from harness.systems.image import HOSTNAME, Image
from harness.systems.service import Condition, RestartPolicy, Service
from harness.systems.variables.interpolation import escaped

WITHOUT_EFFECT = ("labels", "annotations", "logging", "expose", "pull_policy", "init", "tty", "stdin_open", "develop")
REASONS = {
    "build": "build the image first, under the name in the system file",
    "network_mode": "each node has its own address, so use service names instead of localhost",
    "tmpfs": "these are ordinary directories, and a restart does not empty them",
    "volumes_from": "each node has its own disk",
    "post_start": "call node.exec in setup() and after_restart()",
}
CONDITIONS: dict[str, Condition] = {
    "service_started": "started",
    "service_healthy": "healthy",
    "service_completed_successfully": "completed",
}
RESTART_POLICIES: dict[str, RestartPolicy] = {
    "": "",
    "no": "no",
    "false": "no",
    "none": "no",
    "on-failure": "on-failure",
    "always": "always",
    "any": "always",
    "unless-stopped": "always",
}
"""The values of ``restart`` and of ``deploy.restart_policy.condition``."""
SECONDS = {"ns": 1e-9, "us": 1e-6, "ms": 1e-3, "s": 1, "m": 60, "h": 3600}


class Translation:
    """A Compose service (``definition``) as the ``image`` and ``service`` of a system file.

    Later steps of ``system_file.py`` replace these two with refined copies. Raises ValueError or TypeError.

    A *template* is a text that may contain ``${VARIABLES}``; ``deferred.py`` keeps their values out of the file.
    """

    def __init__(self, project: Project, name: str) -> None:
        self._project = project
        self.name = name
        self.definition = definition = project.services[name]
        self.replicas = int(project.expand_for_layout(definition.deploy.get("replicas", definition.scale)))
        self.restart = self.restart_policy()
        """As the file states it, and so empty by default."""
        self.storage = Storage(project, definition)
        self.image = Image(
            self._image_name(),
            entrypoint=deferred_words(project, definition.entrypoint),
            cmd=deferred_words(project, definition.command),
            env=self._environment(),
            user=self._text(definition.user),
            working_dir=self._text(definition.working_dir),
            stop_signal=self._text(definition.stop_signal),
            more_volumes=self.storage.volumes or (),
            mounts=self.storage.mounts,
            writable_mounts=self.storage.writable_mounts or (),
            files=self.storage.files,
            healthcheck=self._healthcheck(),
        )
        self.service = Service(
            self._hostname(name),
            hostname=self._hostname(definition.hostname) if definition.hostname != name else "",
            aliases=self._aliases() or (),
            address=self._address(),
            depends_on=dict(self._dependencies()),
            restart=self.restart or "no",
            max_restarts=self._max_restarts(),
            restart_delay_s=self._duration_s("deploy.restart_policy.delay", self._policy().get("delay", "")),
            stop_grace_s=self._duration_s("stop_grace_period", definition.stop_grace_period),
        )
        for key in sorted(self._policy().keys() - {"condition", "max_attempts", "delay"}):
            project.note(f"deploy.restart_policy.{key}")
        self._note_other_keys()

    @property
    def is_job(self) -> bool:
        """Whether it runs once and exits, instead of being a node."""
        return self.service.once

    def _policy(self) -> dict[str, str]:
        """``deploy.restart_policy``, or else ``restart`` in that form."""
        deployed = self.definition.deploy.get("restart_policy")
        if deployed is None:
            condition, _, attempts = self._project.expand(self.definition.restart).partition(":")
            return {"condition": condition, "max_attempts": attempts}
        if not isinstance(deployed, dict):
            raise TypeError("deploy.restart_policy must be a mapping, such as {condition: on-failure}")
        written = {key: self._project.expand(str(value)) for key, value in deployed.items() if value is not None}
        return {"condition": "any"} | written

    def restart_policy(self) -> RestartPolicy:
        name = self._policy()["condition"].lower()
        if name not in RESTART_POLICIES:
            raise ValueError(f"the restart policy {name!r} is unknown; use no, always, unless-stopped or on-failure")
        return RESTART_POLICIES[name]

    def _max_restarts(self) -> int:
        attempts = self._policy().get("max_attempts") or "0"
        if not attempts.isdecimal():
            raise ValueError(f"the restart policy's number of attempts must be a whole number, not {attempts!r}")
        return int(attempts)

    def _duration_s(self, key: str, template: str) -> float | None:
        text = self._project.expand(template)
        if text and not re.fullmatch(r"0|((\d+\.?\d*|\.\d+)([num]?s|m|h))+", text):
            raise ValueError(f"{key} must be a duration such as 10s or 1m30s, not {text!r}")
        return self._seconds(template) if text else None

    def health_timeout_s(self) -> float:
        """How long Compose waits for the service to become healthy."""
        if not self.image.healthcheck:
            return 0
        check = self.definition.healthcheck
        retries = int(self._project.expand(check.retries))
        return self._seconds(check.start_period) + retries * self._seconds(check.interval)

    def _seconds(self, duration: str) -> float:
        parts = re.findall(r"([\d.]+)([num]?s|m|h)", self._project.expand(duration))
        return sum(float(number) * SECONDS[unit] for number, unit in parts)

    def _text(self, template: str | None) -> str | None:
        return None if template is None else deferred_text(self._project, template)

    def _image_name(self) -> str:
        """A name to fetch, or the path of a local image, relative to the system file."""
        project = self._project
        template = self.definition.image
        if not template and "build" not in project.written["services"][self.name]:
            raise ValueError("it has neither `image` nor `build`")
        name = deferred_text(project, template or self._built_image_name())
        if not name:
            raise ValueError(f"its image {template} is empty; set that variable in your shell or in .env")
        folder = project.relative(project.folder)
        if not FILE_NAME.fullmatch(name):
            local = local_image(name, project.folder)
            if local is None:
                return name
            path, _ = local
            if not any((path / entry).exists() for entry in ("oci-layout", "manifest.json", "rootfs", "usr")):
                # A service's files are often in a directory with the name of its image, which must not be taken for it.
                return deferred_text(project, f"{template or name}:latest")
        if folder == "." or name.startswith(("/", "~")):
            return name
        return deferred_text(project, f"{escaped(folder)}/{template.removeprefix('./')}")

    def _built_image_name(self) -> str:
        """Services that build the same image all use the first one's, so that they can form a role."""
        project = self._project
        written = project.written["services"]
        unnamed = [name for name, service in project.services.items() if not service.image]
        first = next(name for name in unnamed if written[name].get("build") == written[self.name]["build"])
        return f"{project.name}-{first}".lower()

    def _environment(self) -> dict[str, str]:
        listed = {name: self._text(value) for name, value in self.definition.environment.items()}
        assigned = {name: value for name, value in listed.items() if value is not None}
        if assigned == listed and not self.definition.env_file:
            return assigned
        return DeferredEnvironment(self._project, listed, [self._env_file(file) for file in self.definition.env_file])

    def _env_file(self, file: EnvFile) -> str | dict[str, object]:
        if file.format not in ("", "raw"):
            raise ValueError(f"env_file: the format {file.format!r} is unknown; use raw, or leave it out")
        path = deferred_text(self._project, file.path)
        options: dict[str, object] = {"format": file.format} if file.format else {}
        if not self._project.is_true(file.required):
            options["required"] = False
        return {"path": path, **options} if options else path

    def _healthcheck(self) -> str | list[str] | None:
        check = self.definition.healthcheck
        if not check.test or self._project.is_true(check.disable):
            return None
        if isinstance(check.test, str):
            return self._text(check.test)
        kind, *words = check.test
        if kind == "NONE":
            return None
        if kind not in ("CMD", "CMD-SHELL"):
            raise ValueError("healthcheck.test must start with CMD, CMD-SHELL or NONE")
        if kind == "CMD-SHELL" and len(words) == 1:
            return self._text(words[0])
        return deferred_words(self._project, words if kind == "CMD" else ["/bin/sh", "-c", *words])

    def _hostname(self, template: str) -> str:
        name = deferred_text(self._project, template)
        if name and not re.match(HOSTNAME, name):
            self._project.note(f"{template!r} is not a host name")
            return ""
        return name

    def _aliases(self) -> list[str]:
        names = [self.definition.container_name]
        for network in self.definition.networks.values():
            names += msgspec.convert(as_mapping(network).get("aliases", []), list[str])
        for other in self._project.services.values():
            names += [link.partition(":")[2] for link in other.links if link.startswith(f"{self.name}:")]
        others = [name for name in dict.fromkeys(names) if name not in (self.name, self.definition.hostname)]
        return list(filter(None, map(self._hostname, others)))

    def _address(self) -> str:
        addresses = []
        for network in map(as_mapping, self.definition.networks.values()):
            if network.get("ipv4_address"):
                addresses.append(network["ipv4_address"])
            for key in sorted(network.keys() - {"aliases", "ipv4_address"}):
                self._project.note(f"networks.{key}")
        for address in addresses[1:]:
            self._project.note(f"the address {address}: a node has only one")
        return deferred_text(self._project, addresses[0]) if addresses else ""

    def _dependencies(self) -> Iterator[tuple[str, Condition]]:
        project = self._project
        for link in self.definition.links:
            yield project.expand_for_layout(link.partition(":")[0]), "started"
        for name, dependency in self.definition.depends_on.items():
            condition = project.expand_for_layout(dependency.condition)
            if condition not in CONDITIONS:
                raise ValueError(f"depends_on: the conditions are {', '.join(CONDITIONS)}, not {condition!r}")
            if name in project.services:
                yield name, CONDITIONS[condition]
            elif project.is_true(dependency.required):
                raise ValueError(f"it depends on {name!r}, which is not defined or needs a --profile")

    def _note_other_keys(self) -> None:
        known = (
            *Definition.__struct_fields__,
            *WITHOUT_EFFECT,
            "deploy.replicas",
            "deploy.labels",
            "deploy.restart_policy",
        )
        deploy_keys = [f"deploy.{key}" for key in self.definition.deploy]
        for key in [*self._project.written["services"][self.name], *deploy_keys]:
            if key not in known and not key.startswith("x-"):
                self._project.note(f"{key}: {REASONS[key]}" if key in REASONS else key)
