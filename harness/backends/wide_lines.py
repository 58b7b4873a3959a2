"""Splits output in UTF-16 into lines, and converts them to UTF-8, in which they are masked and stored."""

import re

_LITTLE, _BIG = "utf-16-le", "utf-16-be"
_BEGINNINGS = {
    _LITTLE: re.compile(rb"\xff\xfe(?!\0\0)|(?:[\t-~]\0){2}"),
    _BIG: re.compile(rb"\xfe\xff|(?:\0[\t-~]){2}"),
}
"""A byte order mark, or two ASCII characters."""
_LINES = {
    _LITTLE: re.compile(rb"(?:(?!\n\0)..)*+\n\0", re.DOTALL),
    _BIG: re.compile(rb"(?:(?!\0\n)..)*+\0\n", re.DOTALL),
    "": re.compile(rb"(?!\n\0.?\Z)[^\n]*+\n", re.DOTALL),  # it waits for the rest of a possible beginning
}
_NARROW_LINE = re.compile(rb"[\t\x1b -~]{4}[^\0\n]*+\n")


def may_be_wide(data: bytes) -> bool:
    return b"\0" in data or data.startswith((b"\xff\xfe", b"\xfe\xff"))


class WideLines:
    """The lines of one stream. It keeps its encoding until a line shows another, as a wrapper script's may."""

    def __init__(self) -> None:
        self._encoding = ""

    def split(self, data: bytes) -> tuple[bytes, bytes]:
        """The complete lines of data that begins with a line, converted; and the rest, as it is."""
        lines: list[bytes] = []
        position = 0
        while True:
            self._encoding = self._encoding_at(data, position)
            line = _LINES[self._encoding].match(data, position)
            if line is None:
                return b"".join(lines), data[position:]
            lines.append(self.converted(line[0]))
            position = line.end()

    def converted(self, line: bytes) -> bytes:
        """The current line, which may be unfinished."""
        encoding = self._encoding or self._encoding_at(line, 0)
        if not encoding:
            return line
        whole_units = line[: len(line) - len(line) % 2]
        return whole_units.decode(encoding, "surrogatepass").encode("utf-8", "surrogatepass")

    def _encoding_at(self, data: bytes, position: int) -> str:
        if self._encoding:
            return "" if _NARROW_LINE.match(data, position) else self._encoding
        return next((name for name, beginning in _BEGINNINGS.items() if beginning.match(data, position)), "")
