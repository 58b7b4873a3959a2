"""Which names a function refers to."""

from collections.abc import Iterator
from types import CodeType


def all_names(code: CodeType) -> Iterator[str]:
    """Every global name and every attribute, of whichever object, in the code and the functions inside it."""
    yield from code.co_names
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from all_names(constant)
