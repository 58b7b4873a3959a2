"""The simulation's end of its connection to the harness. ``tracer_handle.py`` has the other."""

import socket
import sys
from multiprocessing.connection import Connection
from operator import attrgetter
from typing import Any, NoReturn

from harness.programs.virtual.messages import Descriptor, receive_descriptor, receive_message, send_message
from harness.programs.virtual.questions import Binary, JavaClass, LoopingThread, PythonModule, Stop
from harness.programs.virtual.tracer.base_simulation import Simulation


def answer_requests(connection: Connection, channel: socket.socket, simulation: Simulation) -> NoReturn:
    """``channel`` is the same connection, for passing descriptors.

    A ``Request`` and a ``Reply`` travel as plain tuples, because pickle is slow to find a class.
    Only the last of several requests gets a reply.
    """
    fd = connection.fileno()
    while True:
        result = None
        for method, arguments, keywords in receive_message(fd):
            if Descriptor in map(type, arguments):
                arguments = [receive_descriptor(channel) if type(one) is Descriptor else one for one in arguments]
            result = attrgetter(method)(simulation)(*arguments, **keywords)
        sys.stdout.flush()
        send_message(fd, simulation.reply(result).packed())


def ask_harness(connection: Connection, question: Binary | JavaClass | LoopingThread | PythonModule | Stop) -> Any:
    connection.send(question)
    return connection.recv()
