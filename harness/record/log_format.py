"""The output of the nodes, as a run stores it in ``logs/<name>.<incarnation>.log``.

Each line starts with the time in seconds on the run's clock, which is 0 when the load begins:
``   12.345 became leader``. Lines printed during start-up have negative times and are followed by ``LOAD_BEGINS``. If a
process ends in the middle of a line, the file ends without a newline. If several of its streams do, ``NO_NEWLINE`` ends
the others.
"""

import re

LOAD_BEGINS = "-- here the load begins --"
LEFT_OUT = "... lines left out here: the program printed more than can be kept ..."
"""Any line may be missing there."""
THINNED = "... from the middle of this log up to here, only the lines that the checks read were kept ..."
STAMP = re.compile(r"^ *(-?\d+\.\d{3,9}) ", re.MULTILINE)
LONGEST_WHOLE_LINE = 5 << 20
"""In bytes. It has room for the largest value that a workload writes."""
LONGEST_LINE = 1 << 16
"""How much is kept of each end of a longer line. ``ABRIDGED`` replaces its middle."""
ABRIDGED = " ... text left out here: the line is longer than can be kept ... "
NO_NEWLINE = " ... the line ends here without a newline ..."
_INVISIBLE = "\r\0\ufeff"
"""At the ends of a line, these are no part of its text."""


def needs_trimming(text: str) -> bool:
    """Whether ``trimmed`` may change a line of this text."""
    return any(map(text.__contains__, (*_INVISIBLE, NO_NEWLINE)))


def trimmed(text: str) -> str:
    """The text of a line. It ends with a newline only if the program has printed one."""
    is_whole = text.endswith("\n") and not text.endswith(f"{NO_NEWLINE}\n")
    line = text.removesuffix("\n").removesuffix(NO_NEWLINE).strip(_INVISIBLE)
    return f"{line}\n" if is_whole else line
