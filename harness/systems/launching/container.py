"""Derives a node's root directory, command, environment and user from its image."""

import os
import posixpath
import sys
from collections import Counter
from collections.abc import Iterable, Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path, PurePosixPath

from harness.systems.image import Image
from harness.systems.launching.placement import image_of
from harness.systems.loading.find import folder_of
from harness.systems.loading.from_plan import named_system
from harness.systems.loading.hooks import images_of, roles_of, services_of
from harness.systems.root_files.accounts import find_account
from harness.systems.root_files.paths import resolve_in
from harness.systems.root_files.root import Root
from harness.systems.root_files.signals import signal_number
from harness.systems.service import names_of, role_of
from harness.systems.system import Cluster, Node, System
from nemesis.plan import Plan, SystemUsed
lazy from harness.programs.servers.containers.images.cache import Unpacked, cached, local_image, obtain
lazy from harness.programs.servers.containers.images.layers import ImageError

DEFAULT_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
SCRATCH_VOLUMES = ("/tmp", "/run", "/var/run", "/dev/shm")
"""Images declare these as volumes for speed, not to keep data."""
RESERVED = ("/proc", "/sys", "/dev", "/tmp/torture", "/run/torture")


def image_digests(used: SystemUsed, system: System) -> dict[str, str]:
    """Load the system's images into the cache, and return the digest for each image name. Raises ImageError."""
    digests = {image.name: _unpacked(image.name, used.images, system).digest for image in images_of(system).values()}
    for name, digest in used.images.items():
        _note_change(name, folder_of(system), digest)
    return digests


@cache
def _note_change(name: str, folder: Path, digest: str) -> None:
    """Say so if the image differs from the plan's. The cache makes this happen only once."""
    with suppress(ImageError):
        if local_image(name, folder) and obtain(name, folder).digest != digest:
            advice = "to run the current one, use `torture run --plan PLAN --system FILE`"
            print(f"note: {name} has changed; the plan runs its own image, from the cache; {advice}", file=sys.stderr)


def _unpacked(name: str, digests: dict[str, str], system: System) -> Unpacked:
    wanted = digests.get(name, "")
    found = cached(wanted) or obtain(name, folder_of(system))
    if wanted and found.digest != wanted:
        raise ImageError(
            f"image {name}: the plan was recorded with {wanted}, but this image is {found.digest}; provide the "
            "recorded image, or try the plan on this one with `torture run --plan PLAN --system FILE`"
        )
    return found


def hostnames(system: System, node: Node) -> tuple[str, ...]:
    """The names that resolve to a node, in order. The first is what ``hostname -f`` and reverse lookups give.

    Backends put ``node.name`` first, unless some node's list has it. So a node with a service of its own lists it last,
    to be known by the service's name. If a service is itself called ``n1``, the name belongs to that service.
    """
    image = image_of(system, node)
    if image is None:
        return ()
    services = services_of(system)
    services_of_role = [service for service in services if role_of(service) == node.role]
    has_own_service = len(services_of_role) == roles_of(system).get(node.role)  # replicas share one
    name_is_taken = any(node.name in names_of(service) for service in services)
    if has_own_service and not name_is_taken:
        return (*image.hostnames, node.name)
    return tuple(image.hostnames)


def containers(plan: Plan, system: System, cluster: Cluster) -> dict[str, Container]:
    """Return a Container for each node that runs in an image, keyed by node name. Raises ImageError."""
    digests = named_system(plan).images
    nodes_with_name = Counter(name for node in cluster.nodes for name in set(hostnames(system, node)))
    found = {}
    for node in cluster.nodes:
        image = image_of(system, node)
        if image is not None:
            has_own_name = image.hostnames and nodes_with_name[image.hostnames[0]] == 1
            hostname = image.hostnames[0] if has_own_name else node.name
            found[node.name] = Container(image, _unpacked(image.name, digests, system), system, node, hostname)
    return found


class Container:
    """One node's image: its own configuration, overridden by the ``Image`` options as ``docker run`` would do it."""

    def __init__(self, image: Image, unpacked: Unpacked, system: System, node: Node, hostname: str) -> None:
        config = unpacked.config
        self._image_root = unpacked.root
        self._name = image.name
        self._node_folder = str(node.folder)
        if image.entrypoint is None:
            entrypoint = config.entrypoint or ()
            default_cmd = config.cmd or ()
        else:
            entrypoint = list(image.entrypoint)
            default_cmd = ()
        self._entrypoint = tuple(filter(None, entrypoint))
        self._cmd = tuple(default_cmd if image.cmd is None else image.cmd)
        try:
            self.user, self.group, home = find_account(self._image_root, image.user or config.user or "0")
            stop_signal = signal_number(image.stop_signal or config.stop_signal or "SIGTERM")
        except LookupError as error:
            raise ImageError(f"image {self._name}: {error}") from None
        self.environment = {"PATH": DEFAULT_PATH, "HOME": home, "HOSTNAME": hostname}
        for assignment in config.env or ():
            name, equals, value = assignment.partition("=")
            if name and equals:
                self.environment[name] = value
        self.environment |= image.env
        self.root = self._make_root(image, unpacked, system, hostname, stop_signal)
        self.healthcheck = image.healthcheck or config.health_command()

    def _make_root(self, image: Image, unpacked: Unpacked, system: System, hostname: str, stop_signal: int) -> Root:
        config = unpacked.config
        declared = [path for path in config.volumes or () if _absolute(path) not in SCRATCH_VOLUMES]
        volumes = self._volumes([*(declared if image.volumes is None else image.volumes), *image.more_volumes])
        mounts = {_absolute(path): self._host_path(system, source) for path, source in image.mounts.items()}
        texts = {_absolute(path): text for path, text in image.files.items()}
        directory = _absolute(image.working_dir or config.working_dir or "/")
        writable = tuple(map(_absolute, image.writable_mounts))
        not_mounted = set(writable) - mounts.keys()
        if not_mounted:
            path = min(not_mounted)
            raise ImageError(f"image {self._name}: writable_mounts names {path}, so add that path to its mounts")
        shared = {_absolute(path): name for path, name in image.shared.items()}
        self._check_volume_paths(map(Path, shared))
        return Root(str(self._image_root), volumes, mounts, directory, hostname, stop_signal, texts, writable, shared)

    def _check_volume_paths(self, paths: Iterable[Path]) -> None:
        for path in paths:
            if any(path.is_relative_to(one) or Path(one).is_relative_to(path) for one in RESERVED):
                raise ImageError(f"image {self._name}: {path} cannot be a volume; name the program's data directory")

    def _host_path(self, system: System, source: str) -> str:
        path = (folder_of(system) / os.path.expanduser(source)).resolve()  # noqa: PTH111
        if not path.exists():
            raise ImageError(f"image {self._name}: its mounts name {path}, which does not exist")
        return str(path)

    def _volumes(self, paths: Sequence[str]) -> dict[str, str]:
        """Map each volume to a path in the node's folder.

        That is the folder itself for a single volume, else a subdirectory.
        """
        real = {"/" / resolve_in(self._image_root, path).relative_to(self._image_root) for path in paths}
        self._check_volume_paths(real)
        outermost = sorted(str(path) for path in real if real.isdisjoint(path.parents))
        if len(outermost) == 1:
            return {outermost[0]: "."}
        return {path: path.lstrip("/") for path in outermost}

    def command(self, words: Sequence[str], search_path: str) -> tuple[str, ...]:
        """Build the full command line from ``words``, the result of the system's ``command``.

        If ``words`` does not begin with a program, it replaces the image's ``Cmd`` and is passed to the entrypoint as
        arguments.
        """
        if not words:
            words = (*self._entrypoint, *self._cmd)
        elif not self._has_program(words[0], search_path):
            words = self._through_entrypoint(words)
        if not words:
            raise ImageError(
                f"image {self._name}: it has no Entrypoint or Cmd; add the method command(self, node, cluster)"
            )
        if not self._has_program(words[0], search_path):
            where = "" if "/" in words[0] else f" on its PATH ({search_path})"
            raise ImageError(f"image {self._name}: it has no program {words[0]!r}{where}")
        return tuple(words)

    def _through_entrypoint(self, words: Sequence[str]) -> tuple[str, ...]:
        """With the entrypoint /app/store, both ``store --fast`` and ``--fast`` give ``/app/store --fast``."""
        first, *rest = words
        if self._entrypoint and first == posixpath.basename(self._entrypoint[0]):
            return (self._entrypoint[0], *rest)
        return (*self._entrypoint, *words)

    def _has_program(self, name: str, search_path: str) -> bool:
        """Whether the node will find this program. Files that appear only when it runs get the benefit of the doubt."""
        for directory in [""] if "/" in name else search_path.split(":"):
            path = PurePosixPath(posixpath.normpath(posixpath.join(self.root.working_directory, directory, name)))
            if str(path) in self.root.texts or any(map(path.is_relative_to, self.root.shared)):
                return True
            with suppress(OSError, ValueError):
                file = self._file_on_host(path)
                if path.is_relative_to(self._node_folder) or (file.is_file() and os.access(file, os.X_OK)):
                    return True
        return False

    def _file_on_host(self, path: PurePosixPath) -> Path:
        for mount_point, source in reversed(self.root.mounts.items()):
            if path.is_relative_to(mount_point):
                return Path(source, path.relative_to(mount_point))
        return resolve_in(self._image_root, str(path))


def _absolute(path: str) -> str:
    return posixpath.normpath("/" + path.lstrip("/"))
