"""Reads the plug-ins' files, and finds the plug-in for a plan. It imports their code only when asked to."""

from collections.abc import Mapping
from functools import cache
from pathlib import Path
from types import SimpleNamespace
from typing import Any, Protocol

import msgspec

from harness.plugins.contract import EntryPoint, Plugin


def _read(file: str) -> Plugin:
    content = Path(__file__).with_name(file).read_bytes()
    return msgspec.toml.decode(content, type=Plugin, dec_hook=lambda _type, path: EntryPoint(path))


DEFAULT = _read("paxos.toml")
"""Used when the user names no system."""
BLACK_BOX = _read("black_box.toml")
CONSENSUS = _read("consensus.toml")
PLUGINS = (DEFAULT, BLACK_BOX, CONSENSUS)


class _Plan(Protocol):
    @property
    def system(self) -> object: ...


def plugin_for(plan: _Plan) -> Plugin:
    return plugin_named(plan.system)


def plugin_for_stored(plan: Mapping[str, Any]) -> Plugin:
    """For a plan.json that was read as plain data."""
    system = plan.get("system")
    return plugin_named(SimpleNamespace(**system) if isinstance(system, dict) else system)


def plugin_named(system: object) -> Plugin:
    """``system`` is a name or a ``SystemUsed``. It is empty or None for the default system."""
    if getattr(system, "plugin", "") == CONSENSUS.name:
        return CONSENSUS
    return BLACK_BOX if system else DEFAULT


def plugin_of(system: object) -> Plugin:
    """The plug-in for an instance or a subclass of ``System``."""
    class_ = system if isinstance(system, type) else type(system)
    by_base = _by_base_class()
    return next((by_base[base] for base in class_.__mro__ if base in by_base), BLACK_BOX)


def base_class_of(system: object) -> type:
    """The last class of the harness from which that instance or subclass of ``System`` derives."""
    return next(base for base, plugin in _by_base_class().items() if plugin is plugin_of(system))


@cache
def _by_base_class() -> dict[type, Plugin]:
    return {plugin.base_class.load(): plugin for plugin in PLUGINS if plugin.base_class}


def plugin_deployed_as(deployment: str) -> Plugin:
    return next(plugin for plugin in PLUGINS if deployment in plugin.deployments)
