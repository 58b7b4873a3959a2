"""Finds what a Compose project expects of Docker's network without declaring it."""

import json
import re
from collections.abc import Sequence
from contextlib import suppress

from msgspec.structs import replace

from harness.errors import UserError
from harness.programs.servers.containers.compose.long_syntax import as_mapping
from harness.programs.servers.containers.compose.project import Project
from harness.programs.servers.containers.from_compose.deferred import deferred_text
from harness.programs.servers.containers.from_compose.translation import Translation
from harness.systems.image import HOSTNAME
from harness.systems.service import names_of
from harness.systems.variables.interpolation import split_template
from harness.systems.variables.text_file import read_text

ADVERTISES_LOOPBACK = re.compile(r"(advertise|announce)\S{0,200}[= ]\S{0,200}(localhost|127\.0\.0\.1)", re.IGNORECASE)
ADVERTISED_ADDRESS = re.compile(r"(?:advertise|announce)[\w.-]{0,50}[= ](?:\w+://)?(\d+(?:\.\d+){3})", re.IGNORECASE)
DOCKER_HOST = re.compile(r"\b(host|gateway)\.docker\.internal\b|\b172\.17\.0\.1\b|\b127\.0\.0\.11\b")


def adapt_to_network(project: Project, translations: Sequence[Translation]) -> None:
    """Add the host names that Docker derives, where a service uses them, and note what cannot work."""
    settings = {translation.name: _settings(project, translation) for translation in translations}
    words = set(re.findall(r"[\w.-]+", " ".join(settings.values())))
    has_subnet = "subnet" in json.dumps(project.section("networks"), default=str)
    for translation in translations:
        with project.about(translation.name):
            _add_derived_names(project, translation, words)
            _add_extra_hosts(project, translation, translations)
            advertised = set(ADVERTISED_ADDRESS.findall(settings[translation.name]))
            if advertised - {translation.service.address, "127.0.0.1", "0.0.0.0"}:
                project.note("it advertises an address that is not its own; use its service name instead")
            if DOCKER_HOST.search(settings[translation.name]):
                project.note("the address of Docker's host or resolver: nodes reach only each other, by service name")
            if ADVERTISES_LOOPBACK.search(settings[translation.name]):
                project.note("it advertises localhost, but clients run on another machine; use its internal listener")
            if re.search(r"\beth\d\b", settings[translation.name]):
                project.note("the interface eth0: a node's interface is net0, so use that name")
            if translation.definition.ports:
                project.note("ports: clients use the container's own port, at node.address")
            if has_subnet and not translation.service.address:
                project.note("the subnet: a service without a static address gets one outside it")
    if len({frozenset(translation.definition.networks or ["default"]) for translation in translations}) > 1:
        project.note("separate networks: all nodes can reach each other")


def _settings(project: Project, translation: Translation) -> str:
    """All text that configures the service: its command, environment and files."""
    image = translation.image
    texts = [*(image.entrypoint or ()), *(image.cmd or ()), *image.files.values(), str(image.healthcheck)]
    texts += [f"{name}={value}" for name, value in image.env.items()]
    for source in image.mounts.values():
        with suppress(UserError):  # a directory, or not text
            texts.append(read_text(project.target / source))
    return " ".join(texts)


def _add_extra_hosts(project: Project, translation: Translation, everyone: Sequence[Translation]) -> None:
    """An entry for the static address of a service becomes an alias of that service."""
    owners = {one.service.address: one for one in everyone if one.service.address}
    for entry in translation.definition.extra_hosts:
        template, *address = split_template(entry, "=" if "=" in entry else ":")
        name = deferred_text(project, template)
        owner = owners.get(project.expand(":".join(address)))
        if owner is None or not re.match(HOSTNAME, name):
            project.note(f"extra_hosts: {entry} names no service's address; add the name to a service's `aliases`")
        elif name not in names_of(owner.service):
            owner.service = replace(owner.service, aliases=[*owner.service.aliases, name])


def _add_derived_names(project: Project, translation: Translation, words: set[str]) -> None:
    """Docker also resolves names such as ``shop-db-1`` and ``db.shop_default``. Add those that are among ``words``."""
    service = translation.service
    containers = [separator.join([project.name, service.name, "1"]) for separator in "-_"]
    derived = list(containers)
    for network in translation.definition.networks or ["default"]:
        declared = as_mapping(project.section("networks").get(network))
        default = network if declared.get("external") else f"{project.name}_{network}"
        domain = project.expand(declared.get("name", default))
        derived += [f"{name}.{domain}" for name in (*names_of(service), *containers)]
    used = [name for name in derived if name in words and name not in names_of(service) and re.match(HOSTNAME, name)]
    if translation.replicas > 1 and not words.isdisjoint(containers):
        project.note("the names of single replicas: list a Service for each, with that name in `aliases`")
    elif used:
        translation.service = replace(service, aliases=[*service.aliases, *used])
