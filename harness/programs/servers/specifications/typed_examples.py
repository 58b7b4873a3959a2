"""Ordinary values for every type that msgspec describes, within its constraints."""

import math
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from functools import partial
from typing import Any, get_origin

from hypothesis import reject
from hypothesis import strategies as st
from msgspec import inspect as types

from harness.workloads.specified.values import init_arguments

_WORDS = st.sampled_from("abcde")
_MOMENTS = st.integers(0, 99).map(lambda hours: datetime(2024, 2, 27) + timedelta(hours=hours))
_SIMPLE: dict[type, st.SearchStrategy[Any]] = {
    types.NoneType: st.none(),
    types.BoolType: st.booleans(),
    types.DecimalType: st.integers(1, 2000).map(lambda cents: Decimal(cents).scaleb(-2)),
    types.UUIDType: st.uuids(),
    types.DateType: _MOMENTS.map(datetime.date),
    types.TimeDeltaType: st.integers(0, 99).map(lambda minutes: timedelta(minutes=minutes)),
}
_COLLECTIONS = {types.ListType: list, types.VarTupleType: tuple, types.SetType: set, types.FrozenSetType: frozenset}


def strategy_for_type(annotation: Any) -> st.SearchStrategy[Any]:
    return _strategy(types.type_info(annotation), ())


def _strategy(kind: Any, enclosing: tuple[Any, ...]) -> st.SearchStrategy[Any]:
    """``enclosing`` are the records around this value. A recursive one is nested only once."""
    inner = partial(_strategy, enclosing=enclosing)
    match kind:
        case types.Metadata():
            return inner(kind.type)
        case types.UnionType():
            return st.one_of(*map(inner, kind.types))
        case types.TupleType():
            return st.tuples(*map(inner, kind.item_types))
        case types.DictType():
            return st.dictionaries(inner(kind.key_type), inner(kind.value_type), **_sizes(kind))
        case types.CollectionType():
            items = inner(kind.item_type)
            is_set = isinstance(kind, types.SetType | types.FrozenSetType)
            lists = st.just([]) if items.is_empty else st.lists(items, unique=is_set, **_sizes(kind))
            return lists.map(_COLLECTIONS[type(kind)])
    if not hasattr(kind, "fields"):
        return _scalars(kind)
    if enclosing.count(kind.cls) > 1:
        return st.nothing()
    fields = {field.name: _strategy(field.type, (*enclosing, kind.cls)) for field in kind.fields}
    return st.fixed_dictionaries(fields).map(partial(_build, get_origin(kind.cls) or kind.cls))


def _scalars(kind: Any) -> st.SearchStrategy[Any]:
    match kind:
        case types.IntType() | types.FloatType():
            return _numbers(kind)
        case types.StrType(pattern=str() as pattern):
            texts = st.from_regex(pattern, fullmatch=True, alphabet=st.characters(codec="utf-8"))
            return texts.filter(lambda text: (kind.min_length or 0) <= len(text) <= (kind.max_length or len(text)))
        case types.StrType() | types.BytesType() | types.ByteArrayType() | types.MemoryViewType():
            words = _WORDS.map(lambda letter: (letter * (kind.min_length or 1))[: kind.max_length])
            return words if isinstance(kind, types.StrType) else words.map(str.encode)
        case types.DateTimeType() | types.TimeType():
            moments = _MOMENTS.map(lambda moment: moment.replace(tzinfo=UTC if kind.tz else None))
            return moments if isinstance(kind, types.DateTimeType) else moments.map(datetime.timetz)
        case types.EnumType():
            return st.sampled_from(list(kind.cls))
        case types.LiteralType():
            return st.sampled_from(kind.values)
    return _SIMPLE.get(type(kind), _WORDS)


def _numbers(kind: Any) -> st.SearchStrategy[Any]:
    """The ten allowed values that are closest above zero, or below an upper limit."""
    lowest = next(limit for limit in (kind.ge, kind.gt, -math.inf) if limit is not None)
    highest = next(limit for limit in (kind.le, kind.lt, math.inf) if limit is not None)
    number = int if isinstance(kind, types.IntType) else float
    step = kind.multiple_of or (1 if number is int else min(0.25, (highest - lowest) / 4))
    if lowest == highest:
        return st.just(number(lowest))
    first = int(max(lowest, min(0, highest - 9 * step)) // step)
    candidates = [number(step * index) for index in range(first, first + 10)]
    return st.sampled_from([one for one in candidates if lowest <= one <= highest and one not in (kind.gt, kind.lt)])


def _sizes(kind: Any) -> dict[str, Any]:
    least = kind.min_length or 0
    return {"min_size": least, "max_size": least + 3 if kind.max_length is None else min(least + 3, kind.max_length)}


def _build(class_: Any, fields: dict[str, Any]) -> Any:
    try:
        return class_(**init_arguments(class_, fields))
    except ValueError, AssertionError:  # the class checks its fields
        reject()
