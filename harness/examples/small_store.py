"""A small replicated store: every node holds every key, and operations use majority quorums. It has no dependencies.

    python3 small_store.py ADDRESS FOLDER ADDRESS… [--no-sync] [--read-one]

The first address is this node's own, and those after the folder list all nodes. Each request is a JSON line on port
7000. Clients send ``["read", key]`` and ``["write", key, value]``; nodes send each other ``["get", key]`` and
``["put", key, version, value]``.

A value has a version, ``[number, random text]``; the highest one wins (Attiya, Bar-Noy, Dolev: "Sharing memory robustly
in message-passing systems", 1995). Two flags plant bugs: ``--no-sync`` acknowledges writes that a power cut loses;
``--read-one`` answers reads without asking the others.
"""

from __future__ import annotations

import asyncio
import json
import os
import sys
import uuid
import zlib
from pathlib import Path
from typing import Any

PORT = 7000
PATIENCE_S = 1.5
"""A node that reaches no majority in this time answers with an error."""
NOTHING = ([0, ""], None)
"""The version and the value of a key that was never written."""


def encode(key: str, version: list[Any], value: Any) -> bytes:
    """One line of the log, with a checksum at its end."""
    record = json.dumps([key, version, value]).encode()
    return b"%s %08x\n" % (record, zlib.crc32(record))


def read_values(path: Path) -> dict[str, tuple[list[Any], Any]]:
    """A power cut can leave anything after the last synced line. None of that was acknowledged."""
    values = {}
    for line in path.read_bytes().split(b"\n"):
        record, _, checksum = line.rpartition(b" ")
        if not record or checksum != b"%08x" % zlib.crc32(record):
            break
        key, version, value = json.loads(record)
        values[key] = (version, value)
    return values


def rewrite(path: Path, values: dict[str, tuple[list[Any], Any]]) -> None:
    """Make what was read durable. A sync is not enough: Linux forgets that a write is due once a sync has failed."""
    new = path.with_suffix(".new")
    with new.open("wb") as file:
        file.writelines(encode(key, version, value) for key, (version, value) in values.items())
        file.flush()
        os.fsync(file.fileno())
    new.replace(path)


class Log:
    """All values with their versions, in memory and in a file. It relies on the disk to keep what was synced."""

    def __init__(self, folder: Path, sync: bool) -> None:
        self.values: dict[str, tuple[list[Any], Any]] = {}
        self.sync = sync
        path = folder / "log"
        if path.exists():
            self.values = read_values(path)
            rewrite(path, self.values)
        self.file = os.open(path, os.O_RDWR | os.O_CREAT, 0o644)
        self.size = os.lseek(self.file, 0, os.SEEK_END)
        directory = os.open(folder, os.O_RDONLY)
        os.fsync(directory)  # otherwise a power cut could lose the new file
        os.close(directory)

    def get(self, key: str) -> tuple[list[Any], Any]:
        return self.values.get(key, NOTHING)

    def put(self, key: str, version: list[Any], value: Any) -> None:
        stored_version, _ = self.get(key)
        if version <= stored_version:
            return
        line = encode(key, version, value)
        try:
            if os.write(self.file, line) < len(line):
                raise OSError("the disk is full")
            if self.sync:
                os.fsync(self.file)
        except OSError:
            os.lseek(self.file, self.size, os.SEEK_SET)  # the next line replaces this one, so that no gap remains
            raise
        self.size += len(line)
        self.values[key] = (version, value)


class Peer:
    """A connection to another node. It is reopened after any failure."""

    def __init__(self, address: str) -> None:
        self.address = address
        self.streams: tuple[asyncio.StreamReader, asyncio.StreamWriter] | None = None
        self.turn = asyncio.Lock()

    async def ask(self, question: list[Any]) -> Any:
        async with self.turn:
            try:
                async with asyncio.timeout(PATIENCE_S):
                    if self.streams is None:
                        self.streams = await asyncio.open_connection(self.address, PORT)
                    reader, writer = self.streams
                    writer.write(json.dumps(question).encode() + b"\n")
                    return json.loads(await reader.readline())
            except BaseException:
                if self.streams is not None:
                    _, writer = self.streams
                    writer.close()
                self.streams = None
                raise


def ignore_failure(task: asyncio.Task[Any]) -> None:
    """asyncio logs an exception that nobody has looked at."""
    if not task.cancelled():
        task.exception()


class Server:
    def __init__(self, log: Log, peers: list[Peer], read_one: bool) -> None:
        self.log = log
        self.peers = peers
        self.read_one = read_one
        self.background: set[asyncio.Task[Any]] = set()

    async def majority(self, question: list[Any]) -> list[Any]:
        """Send a request to all nodes, and return the answers of a majority that includes this node."""
        answers = [self.answer_now(question)]
        waiting = {asyncio.create_task(peer.ask(question)) for peer in self.peers}
        self.background |= waiting
        while len(answers) * 2 <= len(self.peers) + 1:
            if not waiting:
                raise TimeoutError("no majority of the nodes answers")
            done, waiting = await asyncio.wait(waiting, return_when=asyncio.FIRST_COMPLETED)
            answers += [task.result() for task in done if task.exception() is None]
        for task in waiting:  # leave the other requests running, so that a slow node also receives the value
            task.add_done_callback(ignore_failure)
        self.background = {task for task in self.background if not task.done()}
        return answers

    def answer_now(self, question: list[Any]) -> Any:
        """Handle a request from another node: get the local value, or store one."""
        word, key, *rest = question
        return self.log.get(key) if word == "get" else self.log.put(key, *rest)

    async def answer(self, question: list[Any]) -> Any:
        word, key, *rest = question
        if word in ("get", "put"):
            return self.answer_now(question)
        if word == "read" and self.read_one:
            _, value = self.log.get(key)
            return value
        version, value = max(await self.majority(["get", key]), key=lambda answer: answer[0])
        number, _ = version
        if word == "write":
            (value,) = rest
            number += 1
            version = [number, uuid.uuid4().hex]
        if number > 0:  # a read writes its value back too, so that the next read cannot find an older one
            await self.majority(["put", key, version, value])
        return value

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while line := await reader.readline():
                try:
                    answer = await self.answer(json.loads(line))
                except TimeoutError as error:
                    answer = {"error": str(error)}
                writer.write(json.dumps(answer).encode() + b"\n")
                await writer.drain()
        except ConnectionError:
            pass
        finally:
            writer.close()


async def main(own: str, folder: str, *others: str) -> None:
    flags = {word for word in others if word.startswith("--")}
    peers = [Peer(address) for address in others if address != own and address not in flags]
    server = Server(Log(Path(folder), "--no-sync" not in flags), peers, "--read-one" in flags)
    async with await asyncio.start_server(server.serve, own, PORT) as listening:
        print(f"{own} serves {len(server.log.values)} keys", flush=True)
        await listening.serve_forever()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
