"""``python -m harness`` is ``torture``."""

from harness.commands.cli import main

main()
