"""Refuse to start real processes on any operating system other than Linux."""

import sys

from harness.errors import UserError


def must_be_linux() -> None:
    """Raises UserError on any other system."""
    if sys.platform != "linux":
        raise UserError(
            f"real processes can be tested only on Linux, and this is {sys.platform}; use a Linux container or "
            "virtual machine. `torture simulate` tests the built-in Paxos on any system"
        )
