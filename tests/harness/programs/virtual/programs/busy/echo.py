"""A UDP echo server that never sleeps. The argument names its loop."""

import collections
import contextlib
import multiprocessing
import queue
import select
import selectors
import socket
import sys
import threading
import time

sock = socket.socket(type=socket.SOCK_DGRAM)
sock.bind(("", 7000))
FORK = multiprocessing.get_context("fork")


def reply(request):
    sock.sendto(*request)


def in_background(handle, worker=threading.Thread):
    def receive():
        while True:
            handle(sock.recvfrom(99))

    worker(target=receive).start()


def recv():
    sock.setblocking(False)
    while time.time():
        with contextlib.suppress(BlockingIOError):
            reply(sock.recvfrom(99))


def two_pollers():
    threading.Thread(target=recv).start()
    recv()


def select_zero():
    while True:
        if select.select([sock], [], [], 0)[0]:
            reply(sock.recvfrom(99))


def epoll_zero():
    epoll = select.epoll()
    epoll.register(sock, select.EPOLLIN)
    while True:
        if epoll.poll(0):
            reply(sock.recvfrom(99))


def always_writable(selector_class, extra=None):
    selector = selector_class()
    selector.register(sock, selectors.EVENT_READ | selectors.EVENT_WRITE)
    if extra:
        selector.register(extra, selectors.EVENT_READ)
    while True:
        for key, events in selector.select(30):
            if key.fileobj is extra:
                extra.recv(1)
            elif events & selectors.EVENT_READ:
                reply(sock.recvfrom(99))


def writable_select():
    always_writable(selectors.SelectSelector)


def writable_poll():
    always_writable(selectors.PollSelector)


def writable_epoll():
    always_writable(selectors.EpollSelector)


def closed_peer():
    near, far = socket.socketpair()
    far.close()
    always_writable(selectors.EpollSelector, extra=near)


def empty_sends():
    listener = socket.create_server(("127.0.0.1", 7001))
    link = socket.create_connection(listener.getsockname())
    while True:
        readable, _, _ = select.select([sock], [link], [])
        link.getpeername()
        link.send(b"")
        time.sleep(0.0001)
        if readable:
            reply(sock.recvfrom(99))


def get_nowait():
    inbox = FORK.Queue()
    in_background(inbox.put, FORK.Process)
    while True:
        with contextlib.suppress(queue.Empty):
            reply(inbox.get_nowait())


def qsize():
    inbox = FORK.Queue()
    in_background(inbox.put, FORK.Process)
    while True:
        if inbox.qsize():
            reply(inbox.get())


def empty():
    inbox = queue.Queue()
    in_background(inbox.put)
    while True:
        if not inbox.empty():
            reply(inbox.get())


def flag():
    inbox = collections.deque()
    in_background(inbox.append)
    while True:
        if len(inbox) > 0:
            reply(inbox.popleft())


def shared_flag():
    done = FORK.Value("i")
    in_background(reply, FORK.Process)
    while not done.value:
        pass


def event():
    done = threading.Event()
    in_background(reply)
    while not done.is_set():
        pass


def clock():
    in_background(reply)
    while time.time():
        pass


def sleep_zero():
    in_background(reply)
    while True:
        time.sleep(0)


def idle_thread():
    in_background(reply)
    while True:
        pass


def idle_process():
    in_background(reply, FORK.Process)
    while True:
        pass


globals()[sys.argv[1]]()
