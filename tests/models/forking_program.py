"""Becomes a tree of processes, each of which prints its number and its pid, and waits for the end of its input.

Argument N describes process N: the number of its parent, followed by "t" if a second thread of the parent forks it.
"""

import _thread
import os
import signal
import sys


def become(number):
    for child, description in enumerate(sys.argv[1:], 1):
        if description == str(number):
            fork(child)
        elif description == f"{number}t":
            _thread.start_new_thread(fork_and_wait, (child,))
    os.write(1, f"{number} {os.getpid()}\n".encode())
    wait()


def fork(number):
    if os.fork() == 0:
        become(number)


def fork_and_wait(number):
    fork(number)
    wait()


def wait():
    os.read(0, 1)
    os._exit(0)


# When the root dies, the kernel sends SIGHUP to a group with stopped processes. Only SIGKILL must end them.
signal.signal(signal.SIGHUP, signal.SIG_IGN)
become(0)
