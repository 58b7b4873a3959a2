"""Replace symbols that the terminal's encoding lacks (such as ✔ in Latin-1) with ASCII.

That way, printing never fails.
"""

import codecs
import io
import sys

_SYMBOLS = {
    "+": "✔✓", "x": "✘✕×", "/": "÷", "...": "…", "->": "→", "-": "–—─", "|": "│├", "`": "└", "*": "•",
    ">=": "≥", "<=": "≤", "!=": "≠", "u": "µμ", '"': "“”", "'": "‘’",
}  # fmt: skip
REPLACEMENTS = {symbol: text for text, symbols in _SYMBOLS.items() for symbol in symbols}
HANDLER_NAME = "torture.ascii-fallback"


def replace_with_ascii(error: UnicodeError) -> tuple[str | bytes, int]:
    """A ``codecs`` error handler. A character without a replacement becomes a backslash escape, so nothing is lost."""
    if not isinstance(error, UnicodeEncodeError):
        raise error
    text = "".join(REPLACEMENTS.get(symbol, symbol) for symbol in error.object[error.start : error.end])
    return text.encode("ascii", "backslashreplace").decode(), error.end


def install_ascii_fallback() -> None:
    """Use the handler for standard output and standard error, unless the user has chosen another one."""
    codecs.register_error(HANDLER_NAME, replace_with_ascii)
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper) and stream.errors in ("strict", "backslashreplace", "surrogateescape"):
            stream.reconfigure(errors=HANDLER_NAME)
