"""What a node gets from its image: a root directory, a command, an environment and a user."""

from __future__ import annotations

import os
import posixpath
import sys
from collections.abc import Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path, PurePosixPath

from harness.images.accounts import find_account
from harness.images.cache import Unpacked, cached, local_image, obtain
from harness.images.layers import ImageError, resolve_in
from harness.images.root import Root
from harness.images.signals import signal_number
from harness.systems.find import folder_of
from harness.systems.hooks import images_of
from harness.systems.system import Cluster, Node, System
from nemesis.plan import Plan, SystemUsed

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
    with suppress(ImageError):
        if local_image(name, folder) and obtain(name, folder).digest != digest:
            advice = "to run the current one, use `torture run --plan PLAN --system FILE`"
            print(f"note: {name} has changed; the plan runs its own image, from the cache; {advice}", file=sys.stderr)


def _unpacked(name: str, digests: dict[str, str], system: System) -> Unpacked:
    wanted = digests.get(name, "")
    found = cached(wanted) or obtain(name, folder_of(system))
    if wanted and found.digest != wanted:
        raise ImageError(
            f"image {name}: the plan was recorded with {wanted}, but this image is {found.digest}; provide the recorded "
            "image, or try the plan on this one with `torture run --plan PLAN --system FILE`"
        )
    return found


def hostnames(system: System, node: Node) -> tuple[str, ...]:
    """The names of a node in addition to ``node.name``."""
    return tuple(image.hostnames) if (image := images_of(system).get(node.role)) else ()


def containers(plan: Plan, system: System, cluster: Cluster) -> dict[str, Container]:
    """Return a Container for each node that runs in an image, keyed by node name. Raises ImageError."""
    digests, roles = plan.system.images if plan.system else {}, images_of(system)
    return {node.name: Container(digests, system, node, cluster) for node in cluster.nodes if node.role in roles}


class Container:
    def __init__(self, digests: dict[str, str], system: System, node: Node, cluster: Cluster) -> None:
        image = images_of(system)[node.role]
        _, self._files, config = _unpacked(image.name, digests, system)
        self._name, self._folder = image.name, str(node.folder)
        own_entrypoint = image.entrypoint is not None
        self._entrypoint = tuple(filter(None, (image.entrypoint if own_entrypoint else config.entrypoint) or ()))
        self._cmd = tuple((image.cmd if image.cmd is not None or own_entrypoint else config.cmd) or ())
        try:
            self.user, self.group, home = find_account(self._files, image.user or config.user or "0")
            stop_signal = signal_number(image.stop_signal or config.stop_signal or "SIGTERM")
        except LookupError as error:
            raise ImageError(f"image {self._name}: {error}") from None
        shared = {name for other in cluster.nodes if other != node for name in hostnames(system, other)}
        if taken := shared & {node.name}:
            raise ImageError(f"the host name {taken.pop()} belongs to another node; reorder `roles`, or rename it")
        hostname = next((name for name in image.hostnames[:1] if name not in shared), node.name)
        self.environment = {"PATH": DEFAULT_PATH, "HOME": home, "HOSTNAME": hostname}
        self.environment |= dict(one.partition("=")[::2] for one in config.env or () if one.find("=") > 0) | image.env
        declared = [path for path in config.volumes or () if _absolute(path) not in SCRATCH_VOLUMES]
        volumes = self._volumes([*(declared if image.volumes is None else image.volumes), *image.more_volumes])
        folder = folder_of(system)
        mounts = {
            _absolute(path): str((folder / source).expanduser().resolve()) for path, source in image.mounts.items()
        }
        if missing := [source for source in mounts.values() if not Path(source).exists()]:
            raise ImageError(f"image {self._name}: its mounts name {missing[0]}, which does not exist")
        directory = _absolute(image.working_dir or config.working_dir or "/")
        self.root = Root(str(self._files), volumes, mounts, directory, hostname, stop_signal)

    def _volumes(self, paths: Sequence[str]) -> dict[str, str]:
        """Map each volume to a path in the node's folder: the folder itself for a single volume, else a subdirectory."""
        real = {"/" / resolve_in(self._files, path).relative_to(self._files) for path in paths}
        for path in real:
            if any(path.is_relative_to(one) or Path(one).is_relative_to(path) for one in RESERVED):
                raise ImageError(f"image {self._name}: {path} cannot be a volume; name the program's data directory")
        outer = sorted(str(path) for path in real if real.isdisjoint(path.parents))
        return {path: path.lstrip("/") if len(outer) > 1 else "." for path in outer}

    def command(self, words: Sequence[str], search_path: str) -> tuple[str, ...]:
        """Build the full command line from ``words``, the result of the system's ``command``. If ``words`` does not begin with
        a program, it replaces the image's ``Cmd`` and is passed to the entrypoint as arguments."""
        if not words or not self._has_program(words[0], search_path):
            names_entrypoint = words and self._entrypoint and words[0] == posixpath.basename(self._entrypoint[0])
            words = (
                (self._entrypoint[0], *words[1:]) if names_entrypoint else (*self._entrypoint, *(words or self._cmd))
            )
        if not words:
            raise ImageError(
                f"image {self._name}: it has no Entrypoint or Cmd; add the method command(self, node, cluster)"
            )
        if not self._has_program(words[0], search_path):
            where = "" if "/" in words[0] else f" on its PATH ({search_path})"
            raise ImageError(f"image {self._name}: it has no program {words[0]!r}{where}")
        return tuple(words)

    def _has_program(self, name: str, search_path: str) -> bool:
        for directory in [""] if "/" in name else search_path.split(":"):
            path = PurePosixPath(posixpath.normpath(posixpath.join(self.root.working_directory, directory, name)))
            mounted = [Path(to, path.relative_to(at)) for at, to in self.root.mounts.items() if path.is_relative_to(at)]
            with suppress(OSError, ValueError):
                file = mounted[-1] if mounted else resolve_in(self._files, str(path))
                if path.is_relative_to(self._folder) or (file.is_file() and os.access(file, os.X_OK)):
                    return True
        return False


def _absolute(path: str) -> str:
    return posixpath.normpath("/" + path.lstrip("/"))
