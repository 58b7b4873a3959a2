"""The keys of a Compose service that the harness understands, in the long syntax. Strings are unexpanded templates."""

from typing import Any

import msgspec


class Volume(msgspec.Struct):
    type: str
    target: str
    """Already expanded."""
    source: str = ""
    read_only: str = "false"
    volume: dict[str, Any] = {}


class FileReference(msgspec.Struct):
    """An entry of a service's ``configs`` or ``secrets``."""

    source: str
    target: str
    uid: str = ""
    gid: str = ""
    mode: str = ""


class EnvFile(msgspec.Struct):
    path: str
    required: str = "true"
    format: str = ""


class Dependency(msgspec.Struct):
    condition: str = "service_started"
    required: str = "true"


class Healthcheck(msgspec.Struct):
    test: str | list[str] = ""
    disable: str = "false"
    interval: str = "30s"
    retries: str = "3"
    start_period: str = "0s"


class Definition(msgspec.Struct):
    image: str = ""
    command: str | list[str] | None = None
    entrypoint: str | list[str] | None = None
    environment: dict[str, str | None] = {}
    env_file: list[EnvFile] = []
    volumes: list[Volume] = []
    configs: list[FileReference] = []
    secrets: list[FileReference] = []
    user: str | None = None
    working_dir: str | None = None
    stop_signal: str | None = None
    hostname: str = ""
    container_name: str = ""
    links: list[str] = []
    extra_hosts: list[str] = []
    """Entries of the form NAME:ADDRESS or NAME=ADDRESS."""
    networks: dict[str, dict[str, Any] | None] = {}
    ports: list[Any] = []
    depends_on: dict[str, Dependency] = {}
    healthcheck: Healthcheck = msgspec.field(default_factory=Healthcheck)
    restart: str = ""
    profiles: list[str] = []
    deploy: dict[str, Any] = {}
    scale: str = "1"
    stop_grace_period: str = ""
