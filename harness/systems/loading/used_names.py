"""Which names a method refers to.

This reads bytecode, because a class that was pickled into another process may have no source there.
"""

import dis
from collections.abc import Iterator, Set
from types import CodeType

_ATTRIBUTE_LOADS = ("LOAD_ATTR", "LOAD_METHOD")
_VARIABLE_STORES = ("STORE_FAST", "STORE_DEREF")
_NO_NEW_VALUE = ("EXTENDED_ARG", "NOP", "PRECALL", "PUSH_NULL")


def all_names(code: CodeType) -> Iterator[str]:
    """Every global name and every attribute, of whichever object, in the code and the functions inside it."""
    yield from code.co_names
    for inner in _inner_code(code):
        yield from all_names(inner)


def own_attributes(method: CodeType, other_names: Set[str]) -> Iterator[str]:
    """The attributes that a method reads from its own object or class, which may also go by ``other_names``.

    That includes ``self.x``, ``super().x``, ``type(self).x`` and ``me = self; me.x``, but not ``self.session.x``.
    Less direct aliases, such as ``a = b = self`` or a conditional expression, may be missed.
    """
    self_name = _parameters(method)[:1]
    return _attributes_of({*self_name, "super", "__class__", *other_names}, method)


def _attributes_of(owners: Set[str], code: CodeType) -> Iterator[str]:
    """Bytecode loads an object just before its attribute, so it is enough to follow the value that was loaded last."""
    is_owner = False  # whether that value is one of ``owners``
    in_type_or_super = False  # whether the next call is ``type(…)`` or ``super(…)``, whose result is an owner too
    for operation, argument in _instructions(code):
        if is_owner and operation in _ATTRIBUTE_LOADS:
            yield argument
        elif is_owner and operation in _VARIABLE_STORES:
            owners = {*owners, argument}

        if operation == "CALL":
            is_owner = is_owner and in_type_or_super
            in_type_or_super = False
        else:
            loads_name = operation.startswith("LOAD_") and operation != "LOAD_CONST"
            is_owner = loads_name and argument in owners
        if operation == "LOAD_GLOBAL" and argument in ("type", "super"):
            in_type_or_super = True
    for inner in _inner_code(code):
        yield from _attributes_of(owners - set(_parameters(inner)), inner)


def _instructions(code: CodeType) -> Iterator[tuple[str, str]]:
    """(operation, argument) pairs, without the differences between Python versions."""
    for instruction in dis.get_instructions(code):
        operation = instruction.opname
        if operation.count("_FAST") == 2:  # Python 3.13 joins two instructions, as in STORE_FAST_LOAD_FAST
            halves = [f"{word}_FAST" for word in operation.split("_") if word in ("LOAD", "STORE")]
            yield from zip(halves, instruction.argval, strict=True)
        elif operation == "LOAD_SUPER_ATTR":  # Python 3.12 joins the call of ``super`` with the load that follows
            yield "CALL", ""
            yield "LOAD_ATTR", instruction.argval
        elif operation not in _NO_NEW_VALUE:
            yield operation, str(instruction.argval)


def _parameters(code: CodeType) -> tuple[str, ...]:
    return code.co_varnames[: code.co_argcount]


def _inner_code(code: CodeType) -> list[CodeType]:
    return [constant for constant in code.co_consts if isinstance(constant, CodeType)]
