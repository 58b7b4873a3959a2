"""Two senders broadcast to two receivers, 30 ms apart: mailboxes.py TRANSPORT START_METHOD PADDING_BYTES.

Each receiver prints the order in which it got the messages.
"""

import multiprocessing
import socket
import sys
import time
from multiprocessing.connection import Connection, wait

ROUNDS = 20
TRANSPORT, START_METHOD, PADDING_BYTES = sys.argv[1:]
PADDING = bytes(int(PADDING_BYTES))


def send(name, start, outlets):
    for number in range(ROUNDS):
        time.sleep(max(0, start + 0.3 * number - time.time()))
        for outlet in outlets:
            put = outlet.put if "Queue" in TRANSPORT else outlet.send
            put((f"{name}{number}", PADDING))
    time.sleep(60)  # the receivers do not expect a connection to end


def receive(inlets):
    names = []
    for _ in range(2 * ROUNDS):
        name, padding = inlets[0].get() if "Queue" in TRANSPORT else wait(inlets)[0].recv()
        assert padding == PADDING
        names.append(name)
    sys.stdout.write(" ".join(names) + "\n")


def tcp_pair():
    with socket.create_server(("127.0.0.1", 0)) as server:
        client = socket.create_connection(server.getsockname())
        return Connection(server.accept()[0].detach()), Connection(client.detach())


def mailbox(context):
    """An (inlet, outlet) pair for each sender."""
    if "Queue" in TRANSPORT:
        queue = getattr(context, TRANSPORT)()
        return [(queue, queue)] * 2
    return [tcp_pair() if TRANSPORT == "tcp" else context.Pipe(duplex=TRANSPORT == "unix") for _ in range(2)]


if __name__ == "__main__":
    context = multiprocessing.get_context(START_METHOD)
    unrelated_semaphore = context.Semaphore(0)
    mailboxes = [mailbox(context), mailbox(context)]
    processes = [context.Process(target=receive, args=([inlet for inlet, _ in pairs],)) for pairs in mailboxes]
    for index, name in enumerate("ab"):
        outlets = [pairs[index][1] for pairs in mailboxes]
        processes.append(context.Process(target=send, args=(name, time.time() + 2 + 0.03 * index, outlets)))
    for process in processes:
        process.start()
    for process in processes:
        process.join()
