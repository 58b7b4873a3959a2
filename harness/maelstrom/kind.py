"""A program that speaks the Maelstrom protocol, as a kind of system."""

from harness.systems.kind import AnyProgram


class MaelstromProgram(AnyProgram):
    """Its nodes exchange lines of JSON through the harness, and its workloads keep Maelstrom's rules."""

    deployments = ("maelstrom",)


MAELSTROM = MaelstromProgram()
