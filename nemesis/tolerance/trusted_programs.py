"""Trusted programs are an application's dependencies. They get only the faults that it must survive."""

from typing import NamedTuple


class Trust(NamedTuple):
    """The programs of one node. The only program of a node has the name ""."""

    trusted: tuple[str, ...] = ()
    tested: tuple[str, ...] = ("",)

    @property
    def is_whole(self) -> bool:
        """Whether all of the node is trusted."""
        return not self.tested
