"""A booking service on one node: rooms with two beds each, a journal, and periodic checkpoints. It has no dependencies.

    python3 hotel_server.py ADDRESS FOLDER CHECKPOINT_EVERY [BUG]

Each request is a JSON line on port 7000: ``["book", room, guest]``, ``["cancel", room, guest]`` or ``["guests", room]``.

BUG plants a bug. ``lazy-cancel`` acknowledges a cancellation before it is on the disk. ``race`` counts the free beds
outside the lock. ``replay`` applies changes from the journal that the checkpoint already has.
"""

import json
import os
import socketserver
import sys
import threading
from pathlib import Path
from typing import Any

PORT = 7000
BEDS = 2
BUGS = ("lazy-cancel", "race", "replay")


class Bookings:
    """The guests of each room, in memory and on the disk."""

    def __init__(self, folder: Path, checkpoint_every: int, bug: str) -> None:
        self.folder = folder
        self.checkpoint_every = checkpoint_every
        self.bug = bug
        self.lock = threading.Lock()
        self.rooms: dict[str, list[str]] = {}
        self.changes = 0
        """The number of the latest change."""
        self.recover()
        self.checkpoint()

    def answer(self, operation: str, room: str, guest: str = "") -> Any:
        taken_before_lock = len(self.rooms.get(room, []))
        with self.lock:
            guests = self.rooms.get(room, [])
            if operation == "guests":
                return sorted(guests)
            taken = taken_before_lock if self.bug == "race" else len(guests)
            is_possible = taken < BEDS if operation == "book" else guest in guests
            if is_possible:
                self.commit(operation, room, guest)
            return is_possible

    def commit(self, operation: str, room: str, guest: str) -> None:
        try:
            self.changes += 1
            print(json.dumps([self.changes, operation, room, guest]), file=self.journal, flush=True)
            if not (self.bug == "lazy-cancel" and operation == "cancel"):
                os.fsync(self.journal.fileno())
            self.apply(operation, room, guest)
            if self.changes % self.checkpoint_every == 0:
                self.checkpoint()
        except OSError as error:  # nobody knows what the disk holds now
            print("disk error:", error, flush=True)
            os._exit(1)

    def apply(self, operation: str, room: str, guest: str) -> None:
        guests = self.rooms.setdefault(room, [])
        if operation == "book":
            guests.append(guest)
        elif guest in guests:
            guests.remove(guest)

    def checkpoint(self) -> None:
        """Save the whole state, and start an empty journal."""
        temporary = self.folder / "state.tmp"
        with temporary.open("w") as file:
            json.dump([self.changes, self.rooms], file)
            file.flush()
            os.fsync(file.fileno())
        temporary.rename(self.folder / "state")
        directory = os.open(self.folder, os.O_RDONLY)
        os.fsync(directory)
        os.close(directory)
        self.journal = (self.folder / "journal").open("w")
        os.fsync(self.journal.fileno())

    def recover(self) -> None:
        state = self.folder / "state"
        journal = self.folder / "journal"
        if state.exists():
            self.changes, self.rooms = json.loads(state.read_bytes())
        if not journal.exists():
            return
        for line in journal.read_bytes().splitlines():
            try:
                number, operation, room, guest = json.loads(line)
            except ValueError:  # a line that a crash cut off was never acknowledged
                break
            if number > self.changes or self.bug == "replay":
                self.apply(operation, room, guest)
                self.changes = number


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 128


def serve(address: str, folder: str, checkpoint_every: str, bug: str = "") -> None:
    if bug and bug not in BUGS:
        sys.exit(f"there is no bug {bug!r}; there are {', '.join(BUGS)}")
    bookings = Bookings(Path(folder), int(checkpoint_every), bug)

    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            for line in self.rfile:
                if line.endswith(b"\n"):
                    answer = bookings.answer(*json.loads(line))
                    self.wfile.write(json.dumps(answer).encode() + b"\n")

    Server((address, PORT), Handler).serve_forever()


if __name__ == "__main__":
    serve(*sys.argv[1:])
