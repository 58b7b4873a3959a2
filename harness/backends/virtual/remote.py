"""Remote calls from the harness to the tracer's ``Simulation``, through a proxy that mypy checks against that class."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, cast

from harness.backends.virtual.messages import Request

if TYPE_CHECKING:  # only the tracer process imports it
    from harness.backends.virtual.simulation import Simulation


def remote_simulation(send: Callable[[Request], Any]) -> Simulation:
    """Return a proxy that turns a call such as ``proxy.network.links.remove(3)`` into a request, and passes that to ``send``.

    The proxy can call methods of the simulation and its parts. It cannot read attributes.
    """
    return cast("Simulation", _Proxy(send, ""))


class _Proxy:
    def __init__(self, send: Callable[[Request], Any], path: str) -> None:
        self._send, self._path = send, path

    def __getattr__(self, name: str) -> _Proxy:
        member = vars(self)[name] = _Proxy(self._send, f"{self._path}.{name}".lstrip("."))  # cached for the next call
        return member

    def __call__(self, *arguments: object, **keywords: object) -> Any:
        return self._send((self._path, arguments, keywords))
