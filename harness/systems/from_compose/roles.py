"""Groups equal services into roles. What they share goes into the role's ``Image``, and the rest into each ``Service``.

Values are compared by their ``repr``, because two variables that are equal today may differ in a later run.
"""

import os
import re
from collections.abc import Sequence
from itertools import takewhile
from typing import Any, NamedTuple

from msgspec.structs import replace

from harness.systems.from_compose.translation import Translation
from harness.systems.image import Image
from harness.systems.service import EXTENDED_FIELDS, REPLACED_FIELDS, Service


class Role(NamedTuple):
    name: str
    image: Image
    services: list[Service]
    nodes: int


def group_into_roles(services: Sequence[Translation]) -> list[Role]:
    """Equal services use an image in the same way, and their names or their settings differ only in numbers."""

    taken = {service.name for service in services}
    roles = []
    for group in _equal_services(services):
        name = _role_name(group, taken)
        taken.add(name)
        roles.append(_role(name, group))
    return roles


def _equal_services(services: Sequence[Translation]) -> list[list[Translation]]:
    """Group by name (``db1``, ``db2``). Then group those that are still alone (``alice``, ``bob``) by settings."""
    by_name: dict[str, list[Translation]] = {}
    for service in services:
        by_name.setdefault(_fixed_part(service) + _stem(service.name), []).append(service)
    groups: dict[str, list[Translation]] = {}
    for name_key, group in by_name.items():
        key = name_key if len(group) > 1 else _settings_key(group[0])
        groups.setdefault(key, []).extend(group)
    return list(groups.values())


def _settings_key(service: Translation) -> str:
    without_name_and_numbers = re.sub(rf"\b{re.escape(service.name)}\b|\d+", "", repr(service.image))
    return _fixed_part(service) + _subcommand(service) + without_name_and_numbers


def _stem(name: str) -> str:
    """``db1``, ``db-2`` and ``db_c`` all become ``db``."""
    return re.sub(r"[-_.]?\d+$|[-_.][a-z]$", "", name)


def _subcommand(service: Translation) -> str:
    """Services that are named after their subcommands, as in ``dgraph zero``, differ in more than their names."""
    return " ".join(takewhile(str.isalpha, service.image.cmd or ()))


def _fixed_part(service: Translation) -> str:
    """The settings that a ``Service`` cannot override."""
    if service.service.once or service.replicas > 1:
        return service.name
    image = service.image
    return repr((image.name, image.user, image.working_dir, image.stop_signal))


def _role_name(group: list[Translation], taken: set[str]) -> str:
    names = [service.name for service in group]
    if len(names) == 1:
        return names[0]
    common = os.path.commonprefix([_stem(name) for name in names]).rstrip("-_.") or "node"  # noqa: RUF071
    return common if common not in taken or common in names else names[0]


def _role(name: str, group: list[Translation]) -> Role:
    """Start from the first service's image. Each field in which the services differ moves into their overrides."""
    shared: dict[str, Any] = {}
    own: list[dict[str, Any]] = [{} for _ in group]
    for field in (*REPLACED_FIELDS, *EXTENDED_FIELDS):
        values = [getattr(service.image, field) for service in group]
        if len(set(map(repr, values))) == 1:
            continue
        shared[field] = getattr(Image(""), field)  # the field's default
        if all(type(value) is dict for value in values):  # a DeferredEnvironment cannot be split
            shared[field] = _common_items(values)
            values = [{key: item for key, item in value.items() if key not in shared[field]} for value in values]
        for overrides, value in zip(own, values, strict=True):
            overrides[field] = value
    services = [
        replace(member.service, role="" if member.name == name else name, **overrides)
        for member, overrides in zip(group, own, strict=True)
    ]
    nodes = sum(member.replicas for member in group if not member.service.once)
    return Role(name, replace(group[0].image, **shared), services, nodes)


def _common_items(mappings: list[dict[str, str]]) -> dict[str, str]:
    first, *others = mappings
    return {key: value for key, value in first.items() if all(repr(one.get(key)) == repr(value) for one in others)}
