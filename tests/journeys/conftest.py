"""Journeys use the product as a user does: installed from a wheel, not as root, in a home with a space, in a terminal.

Write one with the fixture ``user``. It has the Python and the libraries of the tests. With ``JOURNEY_PYTHON=PATH`` it
has that Python instead, and pip fetches the newest libraries.
"""

import os
import shutil
import tempfile
from dataclasses import replace
from pathlib import Path

import pytest

from harness.backends.probe.abilities import why_no_virtual_time
from tests.journeys.installation import (
    PACKAGES,
    ROOT,
    build,
    install_with_borrowed_libraries,
    install_with_newest_libraries,
)
from tests.journeys.tutorial import Tutorial
from tests.journeys.user import User, hand_over


@pytest.fixture(scope="session")
def wheel(tmp_path_factory):
    return build("wheel", tmp_path_factory.mktemp("wheel"))


@pytest.fixture(scope="session")
def _installed(wheel):
    with tempfile.TemporaryDirectory(prefix="journey-") as homes:  # other users cannot enter pytest's directories
        home = Path(homes, "Ada Lovelace")
        home.mkdir()
        venv = home / "venv"
        if python := os.environ.get("JOURNEY_PYTHON"):
            readable = install_with_newest_libraries(wheel, venv, python)
        else:
            readable = install_with_borrowed_libraries(wheel, venv)
        hand_over(Path(homes))
        yield User(home, venv, home, readable)


@pytest.fixture
def user(_installed):
    """A user in an empty directory of their home."""
    return replace(_installed, folder=Path(tempfile.mkdtemp(prefix="my project ", dir=_installed.home)))


@pytest.fixture
def user_in_clone(user):
    """A user in what looks like a clone after `make set-up`. Its packages are the installed ones, so edits take effect."""
    installed = next(user.venv.glob("lib/*/site-packages"))
    shutil.copy(ROOT / "Makefile", user.folder)
    (user.folder / ".venv").symlink_to(user.venv)
    for package in PACKAGES:
        (user.folder / package).symlink_to(installed / package)
    yield user
    for name in Tutorial.read("paxos.md").edited_files:  # a journey that fails has not undone its edit
        shutil.copyfile(ROOT / name, installed / name)


@pytest.fixture
def virtual_time():
    if why := why_no_virtual_time():
        pytest.skip(why)
