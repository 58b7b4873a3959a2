"""Decides what becomes of a volume that several services name.

Services exchange certificates and configuration through some, so those stay shared. Others hold data, and each node
gets its own, because disk faults affect only a node's own disk.
"""

import re
from collections.abc import Sequence
from typing import NamedTuple

from msgspec.structs import replace

from harness.programs.servers.containers.compose.project import Project
from harness.programs.servers.containers.from_compose.data_paths import CONFIGURATION, looks_like_data
from harness.programs.servers.containers.from_compose.storage import Shareable
from harness.programs.servers.containers.from_compose.translation import Translation

EXCHANGE = re.compile(r"shared|common|health|token|genesis|keyfile|\bkeys\b")


class _Use(NamedTuple):
    user: Translation
    volume: Shareable


def share_volumes(project: Project, services: Sequence[Translation]) -> None:
    """Call this once it is known which services are jobs."""
    by_source: dict[str, list[_Use]] = {}
    for service in services:
        for volume in service.storage.shareable:
            by_source.setdefault(volume.source, []).append(_Use(service, volume))
    for source, uses in by_source.items():
        users = {use.user for use in uses}  # a service may mount it twice
        has_several_users = sum(user.replicas for user in users) > 1
        is_shared = has_several_users and _is_for_exchange(uses)
        for user, volume in uses:
            with project.about(user.name):
                if is_shared:
                    _share(user, volume)
                    project.note(f"disk faults in {source}: the services share a new directory, which is on no disk")
                    continue
                if volume.note_unless_shared:
                    project.note(volume.note_unless_shared)
                if has_several_users and volume.target in user.image.more_volumes:
                    project.note(f"sharing the volume {source}: each node has its own disk, unless you use `shared`")


def _is_for_exchange(uses: Sequence[_Use]) -> bool:
    """Guess whether the services pass files through the volume. The strongest evidence comes first."""
    writers = [use for use in uses if not use.volume.read_only]
    written_by_nodes = [use.volume for use in writers if not use.user.is_job]
    if any(looks_like_data(volume.source, volume.target) for volume in written_by_nodes):
        return False
    if any(use.user.is_job for use in writers):
        return True
    if any(use.volume.is_missing for use in uses):  # probably the user has yet to create it
        return False
    return any(CONFIGURATION.search(volume.target) or EXCHANGE.search(volume.target) for volume in written_by_nodes)


def _share(service: Translation, volume: Shareable) -> None:
    """Make the path a shared directory, instead of the disk or mount that ``Storage`` has made it."""
    image = service.image
    service.image = replace(
        image,
        shared=image.shared | {volume.target: volume.source},
        more_volumes=[path for path in image.more_volumes if path != volume.target] or (),
        mounts={path: source for path, source in image.mounts.items() if path != volume.target},
        writable_mounts=[path for path in image.writable_mounts if path != volume.target] or (),
    )
