"""A ``Consensus`` in which each node handles a value with another system call, and then prints it."""

import ctypes
import mmap
import os
import socket
import struct
import sys

STORES = ("write", "io_submit", "mapping", "splice", "sendfile", "copy_file_range")
WAYS = (*STORES, "splice_to_socket", "nothing")
IO_SETUP, IO_GETEVENTS, IO_SUBMIT, COPY_FILE_RANGE = 206, 208, 209, 326
WRITE_REQUEST = 1


def write_asynchronously(file, data):
    libc = ctypes.CDLL(None)
    context = ctypes.c_ulong()
    buffer = ctypes.create_string_buffer(data)
    request = struct.pack("16xH2xiQQ24x", WRITE_REQUEST, file, ctypes.addressof(buffer), len(data))
    block = ctypes.create_string_buffer(request)
    assert libc.syscall(IO_SETUP, 1, ctypes.byref(context)) == 0
    assert libc.syscall(IO_SUBMIT, context, 1, ctypes.byref(ctypes.c_void_p(ctypes.addressof(block)))) == 1
    assert libc.syscall(IO_GETEVENTS, context, 1, 1, ctypes.create_string_buffer(32), None) == 1


def serve(way, address):
    file = os.open("data", os.O_RDWR | os.O_CREAT)
    os.ftruncate(file, mmap.PAGESIZE)
    source = os.open("data", os.O_RDONLY)
    mapped = mmap.mmap(file, 0) if way == "mapping" else None
    pipe, pipe_end = os.pipe()
    os.write(pipe_end, bytes(mmap.PAGESIZE))
    listener = socket.create_server((address, 7001))
    stream = socket.create_connection(listener.getsockname())
    values = socket.socket(type=socket.SOCK_DGRAM)
    values.bind((address, 7000))
    calls = {
        "write": lambda: os.write(file, b"x"),
        "io_submit": lambda: write_asynchronously(file, b"x"),
        "mapping": lambda: mapped.write(b"x"),
        "splice": lambda: os.splice(pipe, file, 1),
        "sendfile": lambda: os.sendfile(file, source, 0, 1),
        "copy_file_range": lambda: ctypes.CDLL(None).syscall(COPY_FILE_RANGE, source, None, file, None, 1, 0),
        "splice_to_socket": lambda: os.splice(pipe, stream.fileno(), 1),
        "nothing": lambda: None,
    }
    while True:
        value = values.recv(100).decode()
        calls[way]()
        print(f"learned {value}", flush=True)


if __name__ == "__main__":
    serve(*sys.argv[1:])
else:
    from harness import Consensus

    class StoringNodes(Consensus):
        nodes = len(WAYS)
        learned = r"learned (?P<value>.*)"

        def command(self, node, cluster):
            return [sys.executable, "-S", __file__, WAYS[node.number], node.address]

        def submit(self, value, node, cluster):
            with socket.socket(type=socket.SOCK_DGRAM) as sock:
                for peer in cluster.nodes:
                    sock.sendto(value.encode(), (peer.address, 7000))
