"""The states and segments of simulated TCP (``tcp.py``)."""

import socket

NEW, LISTENING, CONNECTING, ACCEPTING, OPEN, CLOSED = range(6)  # the states of a socket
SYN, SYN_ACK, ACK, FIN, RESET, PROBE = range(6)  # the control segments
Segment = bytes | int
"""Data, or a control segment."""

OUT_OF_BAND = int(socket.MSG_OOB)


class Urgent(bytes):
    """The byte that MSG_OOB marks. The socket pair gives it the same meaning as TCP."""
