"""The plug-ins. This is the only generic module that imports the built-in Paxos."""

from __future__ import annotations

from typing import TYPE_CHECKING

from harness.paxos.plugin import PaxosPlugin
from harness.plugins.black_box import BlackBoxPlugin
from harness.plugins.contract import Plugin

if TYPE_CHECKING:
    from nemesis.plan import Plan, SystemUsed

DEFAULT: Plugin = PaxosPlugin()
"""Used when the user names no system."""
BLACK_BOX: Plugin = BlackBoxPlugin()
PLUGINS = (DEFAULT, BLACK_BOX)


def plugin_for(plan: Plan) -> Plugin:
    return next(plugin for plugin in PLUGINS if plugin.handles(plan))


def plugin_named(system: str | SystemUsed) -> Plugin:
    return BLACK_BOX if system else DEFAULT


def plugin_deployed_as(deployment: str) -> Plugin:
    return next(plugin for plugin in PLUGINS if deployment in plugin.deployments)
