"""Unpacks a release into a directory of its own, with the registry's usual client. No service is installed."""

import fcntl
import os
import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path

from harness.devtools.known_bugs.releases.catalogue import Release
from harness.errors import UserError

TIMEOUT_S = 1200
DEBIAN = "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian {suite} main\n"


def install(release: Release, cache: Path) -> Path:
    """The release's directory below ``cache``, which is filled if need be. Raises UserError."""
    return _once(cache.resolve() / release.id, partial(_unpack, release))


def search_path(release: Release, prefix: Path) -> dict[str, str]:
    """The environment variable that makes a run use the release in ``prefix``."""
    if release.programs:
        return {"PATH": os.pathsep.join([str(prefix / "bin"), *os.get_exec_path()])}
    return {"PYTHONPATH": str(prefix / "root")}


def _once(directory: Path, fill: Callable[[Path], None]) -> Path:
    """Fill ``directory`` unless an earlier call has completed that."""
    directory.parent.mkdir(parents=True, exist_ok=True)
    complete = directory / ".complete"
    with directory.with_name(f".{directory.name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not complete.exists():
            shutil.rmtree(directory, ignore_errors=True)
            directory.mkdir()
            fill(directory)
            complete.touch()
    return directory


def _unpack(release: Release, prefix: Path) -> None:
    root = prefix / "root"
    requirement = f"{release.package}=={release.version}"
    if release.registry == "pypi":
        _run(sys.executable, "-m", "pip", "install", "--quiet", "--no-deps", "--target", root, requirement)
    elif release.registry == "conda-forge":
        _from_conda_forge(requirement, prefix)
    else:
        _from_debian(release, prefix)

    (prefix / "bin").mkdir()
    for name in release.programs:
        program = root / name
        if not program.is_file():
            raise UserError(f"the package {release.package} has no {name}; correct `programs` in releases.toml")
        program.chmod(0o755)
        (prefix / "bin" / program.name).symlink_to(program)
    if release.programs:
        _check_version(release, root / release.programs[0])


def _check_version(release: Release, program: Path) -> None:
    """A Debian suite has only one version of a package, and that may change."""
    printed = _run(program, "--version")
    if release.version not in re.findall(r"\d+(?:\.\d+)+", printed):
        first_line = printed.partition("\n")[0]
        raise UserError(f"{release.registry} has `{first_line}` instead of {release.version}; update releases.toml")


def _from_conda_forge(requirement: str, prefix: Path) -> None:
    channel = ("--override-channels", "--channel", "conda-forge")
    _run("micromamba", "create", "--quiet", "--yes", "--prefix", prefix / "root", *channel, requirement)


def _from_debian(release: Release, prefix: Path) -> None:
    apt = prefix / "apt"
    archives = apt / "cache/archives"
    (archives / "partial").mkdir(parents=True)
    (apt / "lists/partial").mkdir(parents=True)
    (apt / "sources.list").write_text(DEBIAN.format(suite=release.registry.removeprefix("debian/")))
    (apt / "status").touch()  # nothing counts as installed, so that the dependencies include the C library
    options = {
        "Dir::Etc::SourceList": apt / "sources.list",
        "Dir::Etc::SourceParts": "-",
        "Dir::State::Lists": apt / "lists",
        "Dir::State::status": apt / "status",
        "Dir::Cache": apt / "cache",
        "Debug::NoLocking": "true",
    }
    apt_get = partial(_run, "apt-get", "-qq", *(f"-o{name}={value}" for name, value in options.items()), cwd=archives)

    root = prefix / "root"
    apt_get("update")
    apt_get("download", release.package)
    _extract(archives, root)
    programs = [root / name for name in release.programs]
    if any("not found" in _run("ldd", program, check=False) for program in programs):
        apt_get("install", "--yes", "--download-only", "--no-install-recommends", release.package)
        _extract(archives, root)
        _choose_alternatives(root)
        for program in programs:
            _link_to_own_libraries(program, prefix)
    shutil.rmtree(apt)


def _extract(archives: Path, root: Path) -> None:
    for package in sorted(archives.glob("*.deb")):
        _run("dpkg-deb", "--extract", package, root)


def _choose_alternatives(root: Path) -> None:
    """Make the links to libraries that a package's script would make with `update-alternatives`."""
    for link in list(root.glob("usr/lib/*-linux-gnu/*.so.*")):
        if not link.exists() and (library := next(root.glob(f"usr/lib/*/{link.resolve().name}"), None)):
            link.unlink()
            link.symlink_to(library)


def _link_to_own_libraries(program: Path, prefix: Path) -> None:
    """A script that starts the suite's loader would also work, but the tracer would take the loader for the program."""
    root = prefix / "root"
    folders = [*root.glob("usr/lib/*-linux-gnu"), *root.glob("lib/*-linux-gnu"), root / "usr/lib"]
    loader = next(file for folder in folders for file in folder.glob("ld-linux*"))
    tools = _once(prefix.with_name("patchelf"), partial(_from_conda_forge, "patchelf"))
    rpath = os.pathsep.join(map(str, folders))
    # Unlike a RUNPATH, an RPATH also applies to the libraries' own dependencies.
    _run(tools / "root/bin/patchelf", "--set-interpreter", loader, "--force-rpath", "--set-rpath", rpath, program)


def _run(*words: str | Path, cwd: Path | None = None, check: bool = True) -> str:
    command = [str(word) for word in words]
    try:
        done = subprocess.run(command, cwd=cwd, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    except FileNotFoundError:
        raise UserError(f"{command[0]} is needed to unpack this release; install it") from None
    except subprocess.TimeoutExpired:
        raise UserError(f"`{shlex.join(command)}` did not end in {TIMEOUT_S} s; check the network") from None
    if check and done.returncode:
        raise UserError(f"`{shlex.join(command)}` failed: {done.stderr.strip()[-500:]}")
    return done.stdout + done.stderr
