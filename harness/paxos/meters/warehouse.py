"""A typed state machine, as a user writes one. Only revisions that have ``read_only`` can import this module."""

import dataclasses
import datetime
import enum
import zlib
from decimal import Decimal
from uuid import UUID

import paxos_impl


class Grade(enum.Enum):
    NEW = "new"
    USED = "used"


@dataclasses.dataclass(frozen=True)
class Item:
    id: UUID
    price: Decimal
    day: datetime.date
    grade: Grade
    tags: frozenset[str]
    place: tuple[int, int]
    picture: bytes | None


def item_for(number: int, picture_bytes: int = 0) -> Item:
    return Item(
        id=UUID(int=number),
        price=Decimal(number).scaleb(-2),
        day=datetime.date.fromordinal(1 + number % 1_000_000),
        grade=Grade.USED if number % 2 else Grade.NEW,
        tags=frozenset(f"é{number % 100}"),
        place=(-number, number << 60),
        picture=bytes([number % 256]) * picture_bytes or None,
    )


class NoSuchItem(Exception):
    pass


class Warehouse(paxos_impl.StateMachine):
    items: dict[int, Item] = {}  # noqa: RUF012 (each instance gets a copy)
    labels: dict[str, str] = {}  # noqa: RUF012
    taken: set[int] = set()  # noqa: RUF012
    changes: int = 0

    def put(self, number: int, item: Item) -> int:
        """Returns the command's position among all changes, which shows one that was lost or executed twice."""
        self.items[number] = item
        self.changes += 1
        return self.changes

    def take(self, number: int) -> Item:
        self.changes += 1  # an exception undoes nothing
        if number not in self.items:
            raise NoSuchItem(number)
        self.taken.add(number)
        return self.items.pop(number)

    def write(self, key: str, label: str) -> str | None:
        previous = self.labels.get(key)
        self.labels[key] = label
        return previous

    def fill(self, labels: int, length: int = 200) -> None:
        for number in range(len(self.labels), len(self.labels) + labels):
            self.labels[f"shelf{number}"] = str(number).ljust(length)

    def audit(self) -> tuple[int, int, int]:
        """It is not read-only, so every replica computes it, and one with another state stops."""
        return self.summary()

    def version(self) -> int:
        return self.cluster_version

    @paxos_impl.read_only
    def read(self, key: str) -> str | None:
        return self.labels.get(key)

    @paxos_impl.read_only
    def find(self, numbers: list[int]) -> list[Item | None]:
        return [self.items.get(number) for number in numbers]

    @paxos_impl.read_only
    def summary(self) -> tuple[int, int, int]:
        """The numbers of changes and of items, and a checksum of the whole state with its types and its order."""
        checksum = zlib.crc32(repr(sorted(self.taken)).encode())
        for key, label in self.labels.items():
            checksum = zlib.crc32(f"{key}={label}".encode(), checksum)
        for number, item in self.items.items():
            fields = (number, item.id, item.price, item.day, item.grade, sorted(item.tags), item.place)
            checksum = zlib.crc32(repr(fields).encode() + (item.picture or b""), checksum)
        return self.changes, len(self.items), checksum
