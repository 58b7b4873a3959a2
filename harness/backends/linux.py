"""Real processes need Linux. On another operating system, say so before anything starts."""

from __future__ import annotations

import sys

from harness.errors import UserError


def must_be_linux() -> None:
    """Raises UserError on any other system."""
    if sys.platform != "linux":
        raise UserError(
            f"real processes are tortured on Linux only, and this is {sys.platform}: use a container or a virtual machine with "
            "Linux; `torture simulate` runs everywhere"
        )
