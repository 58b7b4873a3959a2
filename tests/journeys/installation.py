"""Builds the package, and installs it into a virtual environment from which the checkout cannot be imported."""

import os
import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path

ROOT = Path(__file__).parents[2]
LIBRARIES = Path(sysconfig.get_path("purelib"))
PACKAGES = ("harness", "nemesis", "paxos_impl", "reports")
OTHER_SOURCES = ("pytest_torture.py", "pyproject.toml", "README.md")


def call(*words, cwd):
    """Run a command that must succeed, with no path to the checkout in its environment, and return its output."""
    environment = {name: value for name, value in os.environ.items() if name not in ("PYTHONPATH", "VIRTUAL_ENV")}
    ended = subprocess.run(words, cwd=cwd, env=environment, capture_output=True, text=True)
    assert ended.returncode == 0, f"{' '.join(map(str, words))}\n{ended.stdout}\n{ended.stderr}"
    return ended.stdout


def build(kind, folder):
    """Return a ``wheel`` or an ``sdist``. It is built from a copy, so that files of earlier builds do not get into it."""
    source = folder / "source"
    source.mkdir()
    for name in PACKAGES:
        shutil.copytree(ROOT / name, source / name, ignore=shutil.ignore_patterns("__pycache__"))
    for name in OTHER_SOURCES:
        shutil.copy(ROOT / name, source)
    code = f"import setuptools.build_meta as builder; builder.build_{kind}({str(folder)!r})"
    call(sys.executable, "-c", code, cwd=source)
    shutil.rmtree(source)
    return next(folder.glob("*.whl" if kind == "wheel" else "*.tar.gz"))


def install_with_borrowed_libraries(wheel, venv):
    """Quick, and needs no network. Returns the directories outside ``venv`` that the installation reads."""
    call(sys.executable, "-m", "venv", "--without-pip", venv, cwd=venv.parent)
    pip = (sys.executable, "-m", "pip", "--python", venv / "bin/python")
    call(*pip, "install", "--no-index", "--no-deps", "--no-compile", wheel, cwd=venv.parent)
    return borrow_libraries(venv)


def borrow_libraries(venv):
    # Python ignores the .pth files of a directory that is added in this way. One of those points to the checkout.
    (site_packages,) = venv.glob("lib/*/site-packages")
    (site_packages / "borrowed.pth").write_text(f"{LIBRARIES}\n")
    return [Path(sys.base_prefix), LIBRARIES]


def install_with_newest_libraries(package, venv, python):
    """As the manual says. Returns the directories outside ``venv`` that the installation reads."""
    call(python, "-m", "venv", venv, cwd=venv.parent)
    call(venv / "bin/python", "-m", "pip", "install", "--no-compile", package, cwd=venv.parent)
    return [Path(call(python, "-c", "import sys; print(sys.base_prefix)", cwd=venv.parent).strip())]
