"""Reads the plug-ins' files, and finds the plug-in for a plan. It imports none of their code."""

from pathlib import Path
from typing import Protocol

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


def plugin_named(system: object) -> Plugin:
    """``system`` is a name or a ``SystemUsed``. It is empty or None for the default system."""
    if getattr(system, "plugin", "") == CONSENSUS.name:
        return CONSENSUS
    return BLACK_BOX if system else DEFAULT


def plugin_deployed_as(deployment: str) -> Plugin:
    return next(plugin for plugin in PLUGINS if deployment in plugin.deployments)
