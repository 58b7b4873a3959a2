"""Reads the plug-ins' files, and finds the plug-in for a plan. It imports their code only when asked to."""

from collections.abc import Mapping
from functools import cache
from pathlib import Path
from types import SimpleNamespace
from typing import Any, Protocol

import msgspec

from harness.plugins.contract import EntryPoint, Plugin

CLIENT_HOOKS = ("connect", "connect_cluster", "client_command")
_WITH_CLIENTS = "with_clients"


def _read(file: str, variant: str = "") -> Plugin:
    """A variant is a table that replaces some fields, and resets those that it lists under ``defaults``."""
    fields = msgspec.toml.decode(Path(__file__).with_name(file).read_bytes())
    variants = {_WITH_CLIENTS: fields.pop(_WITH_CLIENTS, {})}
    fields |= variants.get(variant, {})
    for name in fields.pop("defaults", ()):
        del fields[name]
    return msgspec.convert(fields, Plugin, dec_hook=lambda _type, path: EntryPoint(path))


DEFAULT = _read("paxos.toml")
"""Used when the user names no system."""
BLACK_BOX = _read("black_box.toml")
CONSENSUS = _read("consensus.toml")
CONSENSUS_WITH_CLIENTS = _read("consensus.toml", _WITH_CLIENTS)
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
        return CONSENSUS_WITH_CLIENTS if getattr(system, "has_clients", False) else CONSENSUS
    return BLACK_BOX if system else DEFAULT


def plugin_of(system: object) -> Plugin:
    """The plug-in for an instance or a subclass of ``System``. Its declarations choose it."""
    class_ = system if isinstance(system, type) else type(system)
    base = base_class_of(class_)
    if _by_base_class()[base] is BLACK_BOX and not getattr(system, "learned", ""):
        return BLACK_BOX
    has_client = any(getattr(class_, hook) is not getattr(base, hook) for hook in CLIENT_HOOKS)
    return CONSENSUS_WITH_CLIENTS if has_client else CONSENSUS


def base_class_of(system: object) -> type:
    """The last class of the harness from which that instance or subclass of ``System`` derives."""
    class_ = system if isinstance(system, type) else type(system)
    return next(base for base in class_.__mro__ if base in _by_base_class())


def has_own_steps(plan: _Plan) -> bool:
    """Whether the plan's plug-in shrinks and varies it by steps of its own."""
    applies = plugin_for(plan).has_own_steps
    return applies is not None and bool(applies(plan))


@cache
def _by_base_class() -> dict[type, Plugin]:
    return {plugin.base_class.load(): plugin for plugin in PLUGINS if plugin.base_class}


def plugin_deployed_as(deployment: str) -> Plugin:
    return next(plugin for plugin in PLUGINS if deployment in plugin.deployments)
