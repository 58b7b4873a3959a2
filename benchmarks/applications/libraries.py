"""The libraries, their bugs, and how to install them."""

import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

INSTALLED = Path(__file__).parents[2] / "build/lib/python"


class Library(NamedTuple):
    report: str
    """Below https://github.com/."""
    symptom: str
    """A regular expression for the finding."""
    releases: dict[str, str]
    """``buggy`` or ``fixed`` -> the packages."""
    services: tuple[str, ...]
    has_worker: bool = True
    is_javascript: bool = False
    recovery_s: int = 20


LIBRARIES = {
    "rq": Library(
        "rq/rq/issues/580",
        "Lost `send`",
        {"buggy": "rq==1.14.1 redis==4.6.0", "fixed": "rq==3.1.0"},
        ("redis",),
        recovery_s=100,  # a claim lasts a minute longer than its job's timeout
    ),
    "portalocker": Library(
        "wolph/portalocker/issues/137",
        "Lost `send`",
        {"buggy": "portalocker==4.1.0 redis==8.0.1"},
        ("redis",),
        has_worker=False,
    ),
    "saq": Library(
        "tobymao/saq/pull/163",
        "Stuck until restart",
        {"buggy": "saq==0.16.0 psycopg[binary,pool]==3.2.3 redis", "fixed": "saq==0.26.4 psycopg[binary,pool] redis"},
        ("redis", "postgres"),
    ),
    "pgboss": Library(
        "timgit/pg-boss/issues/421",
        "abandoned",
        {"buggy": "pg-boss@9.0.3 ioredis@5", "fixed": "pg-boss@12.40.0 ioredis@5"},
        ("redis", "postgres"),
        is_javascript=True,
    ),
    "apscheduler": Library(
        "agronholm/apscheduler/issues/1083",
        "Stuck until restart",
        {"buggy": "apscheduler==3.11.0 sqlalchemy<2.1 pymysql redis"},
        ("redis", "mariadb"),
    ),
    "stripe": Library(
        "stripe/stripe-node/issues/2808",
        "applied twice",
        {"buggy": "stripe@22.4.0"},
        ("provider",),
        has_worker=False,
        is_javascript=True,
    ),
}


def folder_of(name: str, release: str) -> Path:
    return INSTALLED / f"{name}-{release}"


def install(name: str, release: str) -> None:
    folder = folder_of(name, release)
    library = LIBRARIES[name]
    if (folder / "installed").exists():
        return
    command = [sys.executable, "-m", "pip", "install", "--quiet", "--upgrade", "--target"]
    if library.is_javascript:
        command = ["npm", "install", "--silent", "--no-audit", "--ignore-scripts", "--prefix"]
    subprocess.run([*command, str(folder), *library.releases[release].split()], check=True)
    (folder / "installed").touch()
