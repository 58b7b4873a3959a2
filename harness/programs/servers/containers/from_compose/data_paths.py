"""Guesses whether a mount holds a node's data or the user's configuration. A Compose file does not say which.

``source`` is a volume's name or a path on the host, and ``target`` a path in the container.
"""

import os
import re
from pathlib import Path

DATA = re.compile(
    r"data|db|var/lib|stor|state|raft|snap|bitnami|persist|disk"
    r"|(log|wal)(dir|file)?s?(?![a-z])",  # binlog and waldir, but not logstash or wallet
    re.IGNORECASE,
)
CONFIGURATION = re.compile(
    r"^/etc/|initdb|entrypoint|\.d$|[/_-](conf|config|cert|ssl|tls|script|init|plugin|secret|migration|bin|sql)s?(/|$)"
)
"""Both are searched in the target. If both match, as in /var/lib/store/conf, it is configuration."""
DATA_SOURCE = re.compile(r"(?<![a-z])data(?![a-z])")


def looks_like_data(source: str, target: str) -> bool:
    """Guess from the names alone."""
    if CONFIGURATION.search(target):
        return False
    end_of_source = "/".join(Path(source).parts[-2:])  # as in data/node1; the whole project may be below /data
    return bool(DATA.search(target) or DATA_SOURCE.search(end_of_source))


def holds_data(on_host: Path, source: str, target: str) -> bool:
    """Guess for a writable bind mount, from the names and from what is on the host."""
    if CONFIGURATION.search(target):
        return False
    if not os.access(on_host, os.R_OK):  # Compose would create it, or a container has taken it over
        return not looks_like_file(target)
    return on_host.is_dir() and (looks_like_data(source, target) or is_empty(on_host))


def looks_like_file(target: str) -> bool:
    """True for store.conf, but not for store-1.2."""
    return Path(target).suffix.removeprefix(".").isalpha()


def is_empty(directory: Path) -> bool:
    return all(entry.name in (".gitkeep", ".gitignore", ".keep") for entry in directory.iterdir())
