"""A one-node store whose front end resubmits slow jobs to its worker. With `--tries 4`, a queue never drains."""

import asyncio
import json
import os
import socket
import sys
from pathlib import Path

PORT = 7100
WORK_S = 0.02
RETRY_S = 0.1


async def work(jobs, log):
    log.seek(0)
    values = dict(json.loads(line) for line in log if line.endswith("\n"))
    while True:
        (key, *written), answer = await jobs.get()
        await asyncio.sleep(WORK_S)
        if answer.done():
            continue
        if written:
            values[key] = written[0]
            print(json.dumps([key, values[key]]), file=log, flush=True)
            os.fsync(log.fileno())
        answer.set_result(values.get(key))


async def serve(address, folder, tries):
    jobs = asyncio.Queue()

    async def talk(reader, writer):
        async for line in reader:
            answer = asyncio.Future()
            for _ in range(tries):
                if not answer.done():
                    jobs.put_nowait((json.loads(line), answer))
                    await asyncio.wait([answer], timeout=RETRY_S)
            writer.write(json.dumps(await answer).encode() + b"\n")

    with Path(folder, "log").open("a+") as log:
        os.fsync(os.open(folder, os.O_RDONLY))
        async with await asyncio.start_server(talk, address, PORT):
            await work(jobs, log)


class Client:
    def __init__(self, address):
        self.lines = socket.create_connection((address, PORT), timeout=5).makefile("rw")

    def read(self, key):
        return self._ask(key)

    def write(self, key, value):
        self._ask(key, value)

    def _ask(self, *request):
        print(json.dumps(request), file=self.lines, flush=True)
        return json.loads(self.lines.readline())


if __name__ == "__main__":
    address, folder, _, tries = sys.argv[1:]
    asyncio.run(serve(address, folder, int(tries)))
else:
    from harness.systems.system import System

    class RetryingStore(System):
        operation_timeout_s = 3

        def command(self, node, cluster):
            return [sys.executable, __file__, node.address, str(node.folder)]

        def connect(self, node, cluster):
            return Client(node.address)
