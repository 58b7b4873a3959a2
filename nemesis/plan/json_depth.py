"""How deeply JSON or EDN text is nested, measured without parsing it.

Parsers recurse, and deep input would crash them.
"""

import re

MAX_DEPTH = 100
_MAX_PASSES = MAX_DEPTH // 4
_TO_SQUARE_BRACKETS = bytes.maketrans(b"{(})", b"[[]]")
_IRRELEVANT_BYTES = bytes(set(range(256)) - set(b'[]{}()"\\;'))
_TOKEN = re.compile(rb'[\[\]{}()"\n;]|\\.?', re.DOTALL)


class Nesting:
    """Tracks the depth of a text that arrives in pieces. Brackets in strings and in EDN comments do not count."""

    def __init__(self) -> None:
        self.depth = 0
        self.inside = b""
        """The character that opened the current string or comment; empty outside of both."""
        self.escaped = False
        """Whether the previous piece ended with a backslash, which escapes the first byte of the next."""

    def too_deep_at(self, piece: bytes) -> int | None:
        """Consume the next piece. Returns the offset in it at which the nesting exceeds ``MAX_DEPTH``, if it does."""
        start = 1 if self.escaped else 0
        self.escaped = False
        if self.inside != b";" and self._consume_if_shallow(piece[start:]):
            return None
        for found in _TOKEN.finditer(piece, start):
            token = found[0]
            if token == b"\\":  # only at the end of the piece; elsewhere the token includes the escaped byte
                self.escaped = True
            elif self.inside:
                closing = b'"' if self.inside == b'"' else b"\n"
                if token == closing:
                    self.inside = b""
            elif token in b'";':
                self.inside = token
            elif token in b"[{(":
                self.depth += 1
                if self.depth > MAX_DEPTH:
                    return found.start()
            elif token in b"]})":
                self.depth = max(0, self.depth - 1)
        return None

    def _consume_if_shallow(self, piece: bytes) -> bool:
        """The fast path, which uses only bulk operations on bytes. It reduces ``{"a]": [1], "b": [`` to ``[[][``.

        Returns False, and changes nothing, if every token must be examined.
        """
        if b"\\" in piece:
            piece = piece.replace(b"\\\\", b"").replace(b'\\"', b"")
            if piece.endswith(b"\\"):
                return False
        skeleton = self.inside + piece.translate(_TO_SQUARE_BRACKETS, _IRRELEVANT_BYTES)
        # Most strings are empty now. Removing two adjacent quotes moves no other byte into or out of a string.
        parts = skeleton.replace(b'""', b"").split(b'"')
        brackets = b"".join(parts[::2])  # the parts alternate between outside and inside a string
        if b";" in brackets or b"\\" in brackets:  # an EDN comment or character
            return False
        depth = _depth_after(brackets, self.depth)
        if depth is None:
            return False
        self.depth = depth
        ends_in_string = len(parts) % 2 == 0
        self.inside = b'"' if ends_in_string else b""
        return True


def _depth_after(brackets: bytes, depth_before: int) -> int | None:
    """The depth after these brackets, or None unless it certainly stays within ``MAX_DEPTH`` on the way.

    Each pass removes the innermost pairs, which lowers the deepest point by at most one. What remains looks like
    ``]]][[``, and is deepest at one of its ends. So the depth never exceeds that plus the number of passes.
    """
    for passes in range(_MAX_PASSES):
        if b"[]" not in brackets:
            opened = brackets.count(b"[")
            closed = len(brackets) - opened
            depth = max(0, depth_before - closed) + opened
            return depth if max(depth_before, depth) + passes <= MAX_DEPTH else None
        brackets = brackets.replace(b"[]", b"")
    return None
