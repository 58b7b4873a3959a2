"""The codes with which a program colours its output, or gives other commands to a terminal."""

import re

CONTROL_SEQUENCE = re.compile(r"\x1b\[[0-9;:?]*[A-Za-z]|\x1b\(B")


def without_ansi(text: str) -> str:
    return CONTROL_SEQUENCE.sub("", text) if "\x1b" in text else text
