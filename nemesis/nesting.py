"""How deeply JSON or EDN text is nested, measured without parsing it: parsers recurse,
and deep input would crash them."""

import re

MAX_DEPTH = 100
_SKELETON = bytes.maketrans(b"{(})", b"[[]]")
_OTHER = bytes(set(range(256)) - set(b'[]{}()"\\;'))
_TOKEN = re.compile(rb'[\[\]{}()"\n;]|\\.?', re.DOTALL)


class Nesting:
    """Tracks the depth of a text that arrives in pieces. Brackets in strings and in EDN comments do not count."""

    def __init__(self) -> None:
        self.depth = 0
        self.inside = b""
        """The character that opened the current string or comment; empty outside of both."""
        self.escaped = False

    def too_deep_at(self, piece: bytes) -> int | None:
        """The offset in this piece at which the nesting exceeds ``MAX_DEPTH``, if it does."""
        start = 1 if self.escaped else 0
        self.escaped = False
        if self.inside != b";" and self._shallow(piece[start:]):
            return None
        for found in _TOKEN.finditer(piece, start):
            token = found[0]
            if token == b"\\":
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

    def _shallow(self, piece: bytes) -> bool:
        """The fast path: remove strings, then matching pairs of brackets, level by level.
        Returns False if every token must be examined."""
        if b"\\" in piece:
            piece = piece.replace(b"\\\\", b"").replace(b'\\"', b"")
            if piece.endswith(b"\\"):
                return False
        parts = (self.inside + piece.translate(_SKELETON, _OTHER)).replace(b'""', b"").split(b'"')
        brackets = b"".join(parts[::2])
        if b";" in brackets or b"\\" in brackets:
            return False
        for removed in range(MAX_DEPTH // 4):
            if b"[]" not in brackets:
                opened = brackets.count(b"[")
                after = max(0, self.depth - (len(brackets) - opened)) + opened
                if max(self.depth, after) + removed > MAX_DEPTH:
                    return False
                self.depth, self.inside = after, b"" if len(parts) % 2 else b'"'
                return True
            brackets = brackets.replace(b"[]", b"")
        return False
