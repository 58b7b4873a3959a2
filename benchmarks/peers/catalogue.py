"""A typed state machine that offers the same read with and without the log."""

from paxos_impl import StateMachine, read_only

ITEMS = 64


class Catalogue(StateMachine):
    items: dict[str, str]

    def __init__(self) -> None:
        self.items = {f"key{number}": "." * 100 for number in range(ITEMS)}

    @read_only
    def read(self, key: str) -> str | None:
        return self.items.get(key)

    def read_through_log(self, key: str) -> str | None:
        return self.items.get(key)
