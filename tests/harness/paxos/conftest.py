"""The fixtures of the checkers' tests serve the tests of the built-in Paxos too."""

from tests.harness.checkers.conftest import builder, good, replace_row, trace

__all__ = ["builder", "good", "replace_row", "trace"]
