"""Refuses the settings that would have no effect: those that a client does not use, or that a server is too old for."""

import os
import re
import subprocess
from functools import cache

from harness.errors import UserError
from harness.systems.loading.hooks import images_of
from harness.systems.programs import search_path
from harness.systems.system import System
from harness.workloads.workload import Workload

VERSION_TIMEOUT_S = 30
_VERSION = re.compile(r"\d+(?:\.\d+)+")


def check_workload_settings(system: System, workload: type[Workload], *, is_bundled: bool) -> None:
    """Raise UserError unless the system's clients honour each setting that the workload leaves to them.

    A user's system that declares nothing is trusted: its author chose the settings to describe its clients.
    """
    honoured = system.workload_settings
    if honoured is None and not is_bundled:
        return
    name = system.name or type(system).__name__
    for setting in workload.client_settings:
        value = workload.settings[setting]
        if honoured is None or setting not in honoured:
            raise UserError(
                f"the clients of {name} do not use {setting}, which workload {workload.name} depends on; choose "
                f"another workload, or write a system file that lists {setting} in workload_settings"
            )
        values = honoured[setting]
        if value not in values:
            raise UserError(
                f"workload {workload.name}: the clients of {name} cannot use {setting}={value}; "
                f"choose {_described(values)}"
            )


def _described(values: range) -> str:
    steps = f" in steps of {values.step}" if values.step > 1 else ""
    return f"a value from {values[0]} to {values[-1]}{steps}"


def check_server_version(system: System) -> None:
    """Raise UserError if a chosen setting needs a newer server than the installed one."""
    chosen = (f"{name}={system.setting(name)}" for name in system.settings)
    needs = {choice: system.minimum_versions[choice] for choice in chosen if choice in system.minimum_versions}
    if not needs or images_of(system):  # the program on this machine says nothing about the one in an image
        return
    installed = _VERSION.search(version_output(system))
    if installed is None:  # the run reports a missing program, with the advice to install it
        return
    for choice, minimum in needs.items():
        if _numbers(installed[0]) < _numbers(minimum):
            setting = choice.partition("=")[0]
            raise UserError(
                f"--set {choice} needs {system.name or type(system).__name__} {minimum} or newer, but "
                f"{installed[0]} is installed; put a newer one first on PATH, or choose another value for {setting}"
            )


def version_output(system: System) -> str:
    """What the system's ``version_command`` prints; "" if it has none, or that cannot be run."""
    return _output(tuple(system.version_command), search_path()) if system.version_command else ""


@cache
def _output(command: tuple[str, ...], path: str) -> str:
    environment = os.environ | {"PATH": path}
    try:
        done = subprocess.run(command, env=environment, input=b"", capture_output=True, timeout=VERSION_TIMEOUT_S)
    except OSError, subprocess.TimeoutExpired:
        return ""
    return (done.stdout or done.stderr).decode(errors="replace").strip()


def _numbers(version: str) -> list[int]:
    return [int(number) for number in version.split(".")]
