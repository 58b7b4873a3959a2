"""Looks at a user's functions."""

import dis
import inspect
from annotationlib import Format
from collections.abc import Callable
from typing import Any

_CONSTANT_LOADS = ("LOAD_CONST", "LOAD_COMMON_CONSTANT", "LOAD_SMALL_INT")


def signature(function: Callable[..., Any]) -> inspect.Signature:
    """An annotation with an undefined name, such as one that only a type checker imports, is a ``ForwardRef``."""
    return inspect.signature(function, annotation_format=Format.FORWARDREF)


def loads_constant(instruction: dis.Instruction, value: object) -> bool:
    return instruction.opname in _CONSTANT_LOADS and instruction.argval is value
