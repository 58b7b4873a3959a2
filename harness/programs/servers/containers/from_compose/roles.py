"""Groups equal services into roles. What they share goes into the role's ``Image``, and the rest into each ``Service``.

Values are compared by their ``repr``, because two variables that are equal today may differ in a later run.
"""

import re
from collections.abc import Sequence
from itertools import takewhile
from typing import Any, NamedTuple

from msgspec.structs import replace

from harness.programs.servers.containers.from_compose.translation import Translation
from harness.systems.image import Image
from harness.systems.service import EXTENDED_FIELDS, REPLACED_FIELDS, Service
from harness.text.prefixes import common_prefix


class Role(NamedTuple):
    name: str
    image: Image
    services: list[Service]
    nodes: int


def group_into_roles(translations: Sequence[Translation]) -> list[Role]:
    """Equal services use an image in the same way, and their names or their settings differ only in numbers."""

    taken = {translation.name for translation in translations}
    roles = []
    for group in _equal_services(translations):
        name = _role_name(group, taken)
        taken.add(name)
        roles.append(_role(name, group))
    return roles


def _equal_services(translations: Sequence[Translation]) -> list[list[Translation]]:
    """Group by name (``db1``, ``db2``). Then group those that are still alone (``alice``, ``bob``) by settings."""
    by_name: dict[str, list[Translation]] = {}
    for translation in translations:
        by_name.setdefault(_fixed_part(translation) + _stem(translation.name), []).append(translation)
    groups: dict[str, list[Translation]] = {}
    for name_key, group in by_name.items():
        key = name_key if len(group) > 1 else _settings_key(group[0])
        groups.setdefault(key, []).extend(group)
    return list(groups.values())


def _settings_key(translation: Translation) -> str:
    without_name_and_numbers = re.sub(rf"\b{re.escape(translation.name)}\b|\d+", "", repr(translation.image))
    return _fixed_part(translation) + _subcommand(translation) + without_name_and_numbers


def _stem(name: str) -> str:
    """``db1``, ``db-2`` and ``db_c`` all become ``db``."""
    return re.sub(r"[-_.]?\d+$|[-_.][a-z]$", "", name)


def _subcommand(translation: Translation) -> str:
    """Services that are named after their subcommands, as in ``dgraph zero``, differ in more than their names."""
    return " ".join(takewhile(str.isalpha, translation.image.cmd or ()))


def _fixed_part(translation: Translation) -> str:
    """The settings that a ``Service`` cannot override. A job or a replicated service is equal to no other."""
    if translation.is_job or translation.replicas > 1:
        return translation.name
    image = translation.image
    return repr((image.name, image.user, image.working_dir, image.stop_signal))


def _role_name(group: list[Translation], taken: set[str]) -> str:
    names = [translation.name for translation in group]
    if len(names) == 1:
        return names[0]
    common = common_prefix(*map(_stem, names)).rstrip("-_.") or "node"
    return common if common not in taken or common in names else names[0]


def _role(name: str, group: list[Translation]) -> Role:
    """Start from the first service's image. Each field in which the services differ moves into their overrides."""
    role_fields: dict[str, Any] = {}
    overrides: dict[str, dict[str, Any]] = {member.name: {} for member in group}
    for field in (*REPLACED_FIELDS, *EXTENDED_FIELDS):
        values = [getattr(member.image, field) for member in group]
        if len(set(map(repr, values))) > 1:
            role_fields[field], own_values = _split_field(field, values)
            for member, value in zip(group, own_values, strict=True):
                overrides[member.name][field] = value
    services = []
    for member in group:
        role = "" if member.name == name else name  # a service's role defaults to its name
        services.append(replace(member.service, role=role, **overrides[member.name]))
    nodes = sum(member.replicas for member in group if not member.is_job)
    return Role(name, replace(group[0].image, **role_fields), services, nodes)


def _split_field(field: str, values: list[Any]) -> tuple[Any, list[Any]]:
    """Return the role's value, and that of each service. Only plain dicts have a common part."""
    if not all(type(value) is dict for value in values):  # a DeferredEnvironment cannot be split
        default = getattr(Image(""), field)
        return default, values
    common = _common_items(values)
    return common, [{key: item for key, item in value.items() if key not in common} for value in values]


def _common_items(mappings: list[dict[str, str]]) -> dict[str, str]:
    first, *others = mappings
    return {key: value for key, value in first.items() if all(repr(one.get(key)) == repr(value) for one in others)}
