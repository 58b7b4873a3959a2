"""Measures the memory that ``paxos_impl`` keeps, by the attribute or global variable that holds it."""

import gc
import sys
import types
from collections import Counter, deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import pairwise

import msgspec

_CODE = (type, types.ModuleType, types.FunctionType, types.MethodType, types.BuiltinFunctionType, types.FrameType)


def kept_bytes(roots: Iterable[object]) -> Counter[str]:
    """The size of all that the roots and the system's modules can reach, except through objects of the harness."""
    sizes: Counter[str] = Counter()
    for holder, one in _reachable(roots):
        sizes[holder] += sys.getsizeof(one)
    return sizes


def longest_collections(roots: Iterable[object]) -> Counter[str]:
    """The length of the longest collection that each holder reaches."""
    lengths: Counter[str] = Counter()
    for holder, one in _reachable(roots):
        if isinstance(one, dict | list | set | deque):
            lengths[holder] = max(lengths[holder], len(one))
    return lengths


def always_growing(samples: Sequence[Counter[str]], least: int) -> set[str]:
    """The holders that have gained at least this much from each sample to the next."""
    steps = list(pairwise(samples))
    return {holder for holder in samples[-1] if all(late[holder] - early[holder] >= least for early, late in steps)}


def _reachable(roots: Iterable[object]) -> Iterator[tuple[str, object]]:
    """Each object once, with the nearest attribute or variable that holds it."""
    seen: set[int] = set()
    waiting = deque([*(("", root) for root in roots), *_globals()])
    while waiting:
        holder, one = waiting.popleft()
        if id(one) in seen or isinstance(one, _CODE):
            continue
        kind = type(one)
        module = kind.__module__
        if module.startswith(("harness", "nemesis")):
            continue
        seen.add(id(one))
        yield holder, one
        is_component = module.startswith("paxos_impl") and hasattr(one, "__dict__")
        if is_component:
            waiting.extend((_label(kind, name), value) for name, value in vars(one).items())
        else:
            waiting.extend((holder, part) for part in _parts(one))


def growth(samples: Sequence[Mapping[str, int]]) -> dict[str, float]:
    """For each holder, how far its smallest size in the last third exceeds its largest size in the first third.

    So a size that only rises and falls between two snapshots has no growth.
    """
    third = len(samples) // 3
    grown = {}
    for holder in samples[-1]:
        early = max(sample.get(holder, 0) for sample in samples[:third])
        late = min(sample.get(holder, 0) for sample in samples[-third:])
        grown[holder] = float(max(0, late - early))
    return grown


def _parts(one: object) -> Iterable[object]:
    if isinstance(one, msgspec.Struct):  # the garbage collector does not see into all of them
        return msgspec.structs.astuple(one)
    if isinstance(one, dict):  # nor does it list keys that are strings
        return [*one, *one.values()]
    return gc.get_referents(one)


def _globals() -> Iterator[tuple[str, object]]:
    """Module and class variables, and default arguments. A cache or a leak may be in any of them."""
    for module_name, module in list(sys.modules.items()):
        if not module_name.startswith("paxos_impl.") or module_name.startswith("paxos_impl.mutants"):
            continue
        for name, value in vars(module).items():
            if isinstance(value, type) and value.__module__ == module_name:
                for attribute, member in vars(value).items():
                    yield from _variable(_label(value, attribute), member)
            else:
                yield from _variable(f"{name} in {_file(module_name)}", value)


def _variable(label: str, value: object) -> Iterator[tuple[str, object]]:
    if label.startswith(("__", "_gate_")) or ".__" in label:
        return
    if isinstance(value, types.FunctionType):
        yield label, value.__defaults__
    elif isinstance(value, dict | list | set | deque | bytearray) or hasattr(type(value), "cache_info"):
        yield label, value


def _label(owner: type, attribute: str) -> str:
    return f"{owner.__name__}.{attribute} in {_file(owner.__module__)}"


def _file(module: str) -> str:
    return module.replace(".", "/") + ".py"
