"""The simulation's end of its connection to the harness. ``tracer_handle.py`` has the other."""

import pickle
import socket
import sys
from multiprocessing.connection import Connection
from operator import attrgetter
from typing import Any, NoReturn

from harness.programs.virtual.messages import Descriptor, receive_descriptor
from harness.programs.virtual.questions import Binary, JavaClass, LoopingThread, PythonModule, Stop
from harness.programs.virtual.tracer.base_simulation import Simulation


def answer_requests(connection: Connection, channel: socket.socket, simulation: Simulation) -> NoReturn:
    """``channel`` is the same connection, for passing descriptors.

    A ``Request`` and a ``Reply`` travel as plain tuples, because pickle is slow to find a class.
    Only the last of several requests gets a reply.
    """
    while True:
        result = None
        for method, sent, keywords in pickle.loads(connection.recv_bytes()):
            arguments = [receive_descriptor(channel) if type(value) is Descriptor else value for value in sent]
            result = attrgetter(method)(simulation)(*arguments, **keywords)
        sys.stdout.flush()
        connection.send_bytes(pickle.dumps(simulation.reply(result).packed()))


def ask_harness(connection: Connection, question: Binary | JavaClass | LoopingThread | PythonModule | Stop) -> Any:
    connection.send(question)
    return connection.recv()
