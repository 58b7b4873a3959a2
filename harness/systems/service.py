"""``Service``: what sets one node apart from the others of its role, and when it starts."""

import graphlib
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from ipaddress import AddressValueError, IPv4Address
from typing import Annotated, Literal

import msgspec

from harness.systems.image import HOSTNAME, Image

Condition = Literal["started", "healthy", "completed"]
RestartPolicy = Literal["", "no", "on-failure", "always"]
Seconds = Annotated[float, msgspec.Meta(ge=0, le=86_400)]
REPLACED_FIELDS = ("entrypoint", "cmd", "healthcheck", "more_volumes", "writable_mounts")
EXTENDED_FIELDS = ("env", "mounts", "files", "shared")


class Service(msgspec.Struct, frozen=True):
    """An entry of ``System.services``.

    A role has either one for each of its nodes, in order, or one for all of them.
    """

    name: str
    """It resolves to the node's address, on all nodes and clients."""
    role: str = ""
    """The role whose image it runs; by default ``name``."""
    hostname: str = ""
    """Its host name; by default ``name``."""
    aliases: Sequence[str] = ()
    """More names that resolve to it."""
    address: str = ""
    """A static IPv4 address."""
    once: bool = False
    """It is not a node but a job, which must exit with code 0 before the load begins.
    Leave its role out of ``roles``."""
    retry: bool = False
    """Start the job again while it fails, until ``start_timeout_s`` is over."""
    depends_on: dict[str, Condition] = {}
    """Service -> what it must be before this one first starts: ``started``, ``healthy`` or ``completed``."""
    entrypoint: Sequence[str] | None = None
    """Replaces that of the role's ``Image``, as do ``cmd``, ``healthcheck``, ``more_volumes`` and
    ``writable_mounts``."""
    cmd: Sequence[str] | None = None
    healthcheck: str | Sequence[str] | None = None
    more_volumes: Sequence[str] | None = None
    env: dict[str, str] = {}
    """Extends that of the role's ``Image``, as do ``mounts``, ``files`` and ``shared``."""
    mounts: dict[str, str] = {}
    files: dict[str, str] = {}
    writable_mounts: Sequence[str] | None = None
    shared: dict[str, str] = {}
    restart: RestartPolicy = ""
    """Compose's policy for a node or a job that exits: ``no``, ``on-failure`` or ``always``."""
    max_restarts: Annotated[int, msgspec.Meta(ge=0)] = 0
    """How often that policy restarts it. 0: without a limit."""
    restart_delay_s: Seconds | None = None
    """The wait before each restart. By default it is 0.1 s, and doubles until a start has lasted for 10 s."""
    stop_grace_s: Seconds | None = None
    """How long it may take to shut down before it is killed; by default 10 s."""


def role_of(service: Service) -> str:
    return service.role or service.name


def names_of(service: Service) -> list[str]:
    """The names that resolve to the service. Its host name comes first."""
    return list(dict.fromkeys(filter(None, [service.hostname, service.name, *service.aliases])))


def customized(image: Image, service: Service) -> Image:
    """The role's image with the service's own settings."""
    replaced = {field: getattr(service, field) for field in REPLACED_FIELDS if getattr(service, field) is not None}
    extended = {field: getattr(image, field) | getattr(service, field) for field in EXTENDED_FIELDS}
    return msgspec.structs.replace(image, hostnames=[*names_of(service), *image.hostnames], **replaced, **extended)


def invalid_services(
    services: Sequence[Service], roles: Mapping[str, int], images: Mapping[str, Image]
) -> Iterator[str]:
    """Yield a message for each mistake. Use only the first, because later checks rely on the earlier ones."""
    for service in services:
        for mistake in _own_mistakes(service, roles, images):
            yield f"services: {service.name!r} {mistake}"
    used = Counter(value for service in services for value in (service.name, service.address) if value)
    yield from (f"services: {value!r} is used twice" for value, count in used.items() if count > 1)
    by_name = {service.name: service for service in services}
    for service in services:
        for name, condition in service.depends_on.items():
            obstacle = _obstacle(by_name.get(name), condition)
            if obstacle:
                yield f"services: {service.name!r} waits until {name!r} is {condition}, but {obstacle}"
    try:
        graphlib.TopologicalSorter({service.name: service.depends_on for service in services}).prepare()
    except graphlib.CycleError as error:
        yield f"services: depends_on forms a cycle: {' -> '.join(error.args[1])}"


def _own_mistakes(service: Service, roles: Mapping[str, int], images: Mapping[str, Image]) -> Iterator[str]:
    try:
        msgspec.convert(msgspec.structs.asdict(service), Service)
    except msgspec.ValidationError as error:
        yield f"is not valid: {error}"
    role = role_of(service)
    if role not in images:
        yield f"needs an entry {role!r} in `image`"
    if service.once and role in roles:
        yield f"runs once, so remove {role!r} from `roles`"
    if not service.once and role not in roles:
        yield f"does not run once, so add {role!r} to `roles`"
    for name in [service.name, *names_of(service)]:
        if not re.match(HOSTNAME, name):
            yield f"has the name {name!r}, which is not a host name"
    if service.address and not _is_usable(service.address):
        yield f"has the address {service.address!r}; choose an IPv4 address such as 172.28.0.11"


def _is_usable(text: str) -> bool:
    try:
        address = IPv4Address(text)
    except AddressValueError:
        return False
    is_special = address.is_loopback or address.is_multicast or address.is_reserved
    return not is_special and not text.endswith((".0", ".255"))  # each node's interface is in a /24 network


def _obstacle(service: Service | None, condition: Condition) -> str:
    if service is None:
        return "there is no such service"
    if condition == "completed" and not service.once:
        return "that service does not run once"
    if condition == "healthy" and service.once:
        return "that service runs once"
    return ""
