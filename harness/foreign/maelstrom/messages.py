"""Messages of the Maelstrom protocol: one JSON object per line, ``{"src": …, "dest": …, "body": {…}}``.

Nodes may put anything in the bodies that they send each other. Malformed lines are explained in a beginner's terms.
"""

import re
from typing import Any

import msgspec

SERVICES = ("lin-kv", "seq-kv", "lww-kv", "lin-tso")
HOST = "c0"
"""The sender of ``init`` and ``topology``: a client name, as in Maelstrom."""
BAD_LINES = ("print", "newline", "shape", "envelope", "dest", "answer")
"""Kinds of mistakes after which Maelstrom stops reading from a node."""
SHOWN = 100
"""How many characters of a malformed line are quoted."""
_TWO_MESSAGES = re.compile(rb"\}\s*\{")
_JVM_LOG_PREFIX = re.compile(rb"\[[\d.]+s\]\[\w+ *\]\[")
"""The prefix of warnings that the JVM prints to standard output by default."""
UNREADABLE = (msgspec.DecodeError, UnicodeDecodeError, RecursionError)


class Envelope(msgspec.Struct, forbid_unknown_fields=True):
    src: str
    dest: str
    body: msgspec.Raw
    id: msgspec.Raw = msgspec.Raw()


class Head(msgspec.Struct):
    """The fields of a message body that the harness reads. In messages between nodes, they may hold any JSON type."""

    type: Any = ""
    msg_id: Any = None
    in_reply_to: Any = None


read_envelope = msgspec.json.Decoder(Envelope).decode
"""Raises one of ``UNREADABLE`` for a malformed line; ``explain_malformed`` explains it."""
read_head = msgspec.json.Decoder(Head).decode
encode = msgspec.json.Encoder().encode


def line_of(number: int, source: str, dest: str, body: bytes | msgspec.Raw) -> bytes:
    """The line that a node reads. ``number`` is the message's unique id."""
    return b'{"id":%d,"src":"%b","dest":"%b","body":%b}\n' % (number, source.encode(), dest.encode(), bytes(body))


def explain_malformed(line: bytes) -> tuple[str, str]:
    """(kind of mistake, a sentence) for a line that ``read_envelope`` refuses."""
    shown = repr(line[:SHOWN].decode(errors="replace")) + (" …" if len(line) > SHOWN else "")
    try:
        message = msgspec.json.decode(line)
    except UNREADABLE:
        if line.lstrip()[:1] == b"{" and _TWO_MESSAGES.search(line):
            return "newline", f"two messages on one line: end each with a newline; it began with {shown}"
        if _JVM_LOG_PREFIX.match(line):
            return "print", f"standard output is for messages only; start Java with -Xlog:disable, it printed {shown}"
        return "print", f"standard output is for messages only; print logs to standard error: {shown}"
    if not isinstance(message, dict) or not {"src", "dest", "body"} <= set(message):
        return "shape", f'a message is {{"src": …, "dest": …, "body": {{…}}}}; it sent {shown}'
    if unknown := set(message) - {"src", "dest", "body", "id"}:
        return "envelope", f"a message has only src, dest and body; move {', '.join(sorted(unknown))} into the body"
    if not isinstance(message["body"], dict):
        return "shape", f"the body of a message must be a JSON object; it sent {shown}"
    return "shape", f"src and dest must be strings, such as n0; it sent {shown}"
