"""What the host process (``host.py``) reports to the backend."""

import msgspec


class AboutNode(msgspec.Struct, frozen=True, array_like=True):
    node: int
    incarnation: int


class Started(AboutNode, frozen=True, tag="started"):
    pid: int


class NotStarted(AboutNode, frozen=True, tag="failed"):
    reason: str


class Ready(AboutNode, frozen=True, tag="ready"):
    """The node has answered ``init`` and, if it was sent, ``topology``."""


class Mistake(AboutNode, frozen=True, tag="mistake"):
    """The node has violated the protocol."""

    kind: str
    text: str


class OverLimit(AboutNode, frozen=True, tag="over_limit"):
    text: str


class Exited(AboutNode, frozen=True, tag="exited"):
    code: int


class LoadEnded(msgspec.Struct, frozen=True, array_like=True, tag="load_ended"):
    """The process that runs the clients has exited."""

    code: int
    incarnation: int = 0
    """Always 0, because that process never restarts."""


Notice = Started | NotStarted | Ready | Mistake | OverLimit | Exited | LoadEnded
