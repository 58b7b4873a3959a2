"""Turns the symbol of a C++ or Rust function into its qualified name, as a ``function:NAME`` trigger spells it.

C++            _ZN4raft3Log6appendEi                       raft::Log::append
Rust, legacy   _ZN4raft6append17h0123456789abcdefE         raft::append
Rust, v0       _RNvCs1a2b_4raft6append                     raft::append

In all three, each identifier follows its length.
"""

import ctypes
import re
from contextlib import suppress
from functools import cache

_LEGACY_RUST_SYMBOL = re.compile(r"_ZN.*17h[0-9a-f]{16}E")
"""Like a C++ symbol, but its last identifier is a hash."""
_LEGACY_RUST_TOKEN = re.compile(r"(?P<length>[1-9]\d*)")
_RUST_V0_TOKEN = re.compile(
    r"[sB][0-9a-zA-Z]*_"  # a disambiguator or a back reference, whose digits are not a length
    r"|(?P<length>[1-9]\d*)_?"
)
_RUST_ESCAPES = {"$LT$": "<", "$GT$": ">", "$RF$": "&", "$C$": ",", "$LP$": "(", "$RP$": ")", "$BP$": "*", "..": "::"}
_NAMED_ESCAPE = re.compile(r"\$\w\w?\$|\.\.")  # shaped like a key of _RUST_ESCAPES
_NUMERIC_ESCAPE = re.compile(r"\$u(?P<code>[0-9a-f]{2})\$")  # $u20$ is a space
_CPP_DECORATION = re.compile(
    r"""(?<!operator)             # in operator() the brackets are the name
        ( <[^<>]*>                # template arguments
        | \([^()]*\)(\ const)?    # parameters
        | \[abi:\w+\] )""",
    re.VERBOSE,
)
_load = cache(ctypes.CDLL)


def demangled(symbol: str) -> str:
    """The name without spaces, parameters or hashes. Other symbols, such as those of C, stay as they are."""
    if symbol.startswith("_R"):
        return "::".join(_identifiers(symbol, _RUST_V0_TOKEN)) or symbol
    if _LEGACY_RUST_SYMBOL.fullmatch(symbol):
        return _legacy_rust_name(symbol)
    if symbol.startswith("_Z"):
        with suppress(OSError):  # libstdc++ may not be installed
            return _cpp_name(symbol) or symbol
    return symbol


def _identifiers(symbol: str, token: re.Pattern[str]) -> list[str]:
    """The identifier after each ``token`` that is a length. Everything between them is skipped."""
    names = []
    position = 0
    while match := token.search(symbol, position):
        position = match.end()
        if match["length"]:
            position += int(match["length"])
            names.append(symbol[match.end() : position])
    return names


def _legacy_rust_name(symbol: str) -> str:
    *parts, _hash = _identifiers(symbol, _LEGACY_RUST_TOKEN)
    # The compiler puts an underscore before an identifier that begins with an escape.
    name = "::".join(part.removeprefix("_") if part.startswith("_$") else part for part in parts)
    name = _NAMED_ESCAPE.sub(lambda escape: _RUST_ESCAPES.get(escape[0], escape[0]), name)
    name = _NUMERIC_ESCAPE.sub(lambda escape: chr(int(escape["code"], 16)), name)
    return name.replace(" ", "_")


def _cpp_name(symbol: str) -> str:
    """The signature ``void Log<Entry<int> >::append(int) const &`` gives ``Log::append``."""
    name = _cpp_signature(symbol).replace("(anonymous namespace)::", "").replace("operator ", "operator_")
    while _CPP_DECORATION.search(name):  # each round removes the innermost brackets
        name = _CPP_DECORATION.sub("", name)
    _return_type, _, name = name.rstrip(" &").rpartition(" ")
    return name


def _cpp_signature(symbol: str) -> str:
    """Ask libstdc++ for the full signature. An invalid symbol is returned as it is."""
    library = _load("libstdc++.so.6")
    demangle = library["__cxa_demangle"]
    demangle.restype = ctypes.POINTER(ctypes.c_char)
    text = demangle(symbol.encode(), None, None, None)
    if not text:
        return symbol
    name = ctypes.string_at(text).decode(errors="replace")
    library.free(text)
    return name
