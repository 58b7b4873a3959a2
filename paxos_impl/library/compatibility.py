"""Changes: what differs between a stored schema and that of the code, and whether the code may run.

Rules
* Types are matched by their **place**, so a record or an enum can be renamed.
* Code may **add**: a field or an attribute with a default, a member of an enum or a union, a command or a parameter.
* Any other change to a type needs a **higher version**. In the state, it also needs a ``restore`` that converts it.
* A name **keeps its value or position** in every version, because old clients and logs go on using those.
"""

import operator
from collections.abc import Iterator

from paxos_impl.library.readers import Validator
from paxos_impl.library.schema import Definition, Schema, Type

STATE = "self"
_IS_WIDER = dict.fromkeys(("gt", "ge", "min_length"), operator.le)
_IS_WIDER |= dict.fromkeys(("lt", "le", "max_length"), operator.ge)


class Changes:
    def __init__(self, old: Schema, new: Schema) -> None:
        self.old = old
        self.new = new
        self.pairs: set[tuple[str, str]] = set()
        """The names of the old and the new definitions that are in the same place."""
        self.is_refined = False
        """Some value that had no stated type has one now."""
        self.moved: list[str] = []
        self.in_state: list[str] = []
        self.in_arguments: list[str] = []
        self.narrowed: set[str] = set()
        """The commands of which the new code cannot execute every old call."""
        self.added: set[tuple[str, str]] = set()
        """The new fields of the state, each with its record's name, or with ``STATE``."""
        self._visited: set[tuple[str, str]] = set()
        if old.commands is not None and new.commands is not None:
            for name, command in old.commands.items():
                self._compare_command(name, command, new.commands.get(name))
        self.added.clear()
        if old.state is not None and new.state is not None:
            self._begin()
            self.in_state += self._compare_fields(STATE, old.state, new.state)
        namesakes = {name.rstrip("'") for name in old.definitions | new.definitions if name.endswith("'")}
        for name in sorted(old.definitions.keys() & new.definitions.keys()):  # its place may have been renamed
            if name.rstrip("'") not in namesakes:
                self.moved += _moved(name, old.definitions[name], new.definitions[name])

    def refusal(self, has_restore: bool) -> str:
        """Why the new code must not run, and what to do. Empty if it may."""
        is_higher = self.new.version > self.old.version
        raise_version = f"upgrade with a stop, to code_version = {self.old.version + 1}"
        if self.moved:
            return (
                f"{self.moved[0]}, which would change the meaning of stored values and of old clients' calls. Keep "
                "the old values and positions, and add new members, fields and parameters at the end"
            )
        if self.in_state and is_higher and not has_restore:
            return f"{self.in_state[0]}. Undo that, or add a restore that converts the old state"
        if self.in_state and not is_higher:
            return f"{self.in_state[0]}. Undo that, or {raise_version} and a restore that converts the old state"
        if self.in_arguments and not is_higher:
            return f"{self.in_arguments[0]}. Undo that, or {raise_version}"
        return ""

    def _begin(self) -> None:
        self._visited.clear()
        self.is_refined = False

    def _compare_command(self, name: str, old: Definition, new: Definition | None) -> None:
        if new is None:
            self.narrowed.add(name)
            return
        self._begin()
        self.moved += _moved(name, old, new)
        renamed = dict(zip(old.codes, new.codes, strict=False))
        problems: list[str] = []
        for parameter, field in old.fields.items():
            if successor := new.fields.get(renamed.get(parameter, parameter)):
                problems += self._compare(f"{name}({parameter})", field.type, successor.type)
        self.in_arguments += problems
        if problems or any(self._compare_fields(name, old, new)) or self.is_refined:
            self.narrowed.add(name)
        if old.result and new.result:
            list(self._compare(name, old.result, new.result))  # only for the pairs: replicas compare the results

    def _compare(self, place: str, old: Type, new: Type) -> Iterator[str]:
        """The reasons why some old value would not be read as it was."""
        if old.kind == "any":
            self.is_refined |= new.kind not in ("any", "frozendict")  # 0.12.0 stored a frozendict as "any"
        elif old.kind == "literal" and all(_keeps(value, new) for value in old.values):
            return
        elif old.kind == "union":
            for member in old.parts:
                yield from self._compare(place, member, new)
        elif new.kind == "union":
            yield from self._compare(place, old, max(new.parts, key=lambda member: self._likeness(old, member)))
        elif (old.kind, len(old.parts)) != (new.kind, len(new.parts)):
            yield f"{place} was {_show(old)}, and is now {_show(new)}"
        elif not _allows_all(old, new):
            yield f"{place} allows fewer values than before"
        elif old.name and (old.name, new.name) not in self._visited:
            self._visited.add((old.name, new.name))
            self.pairs.add((old.name, new.name))
            if old.kind == "enum":  # a record of another name may be another record, which ``restore`` fills
                self.moved += _moved(new.name, self.old.definitions[old.name], self.new.definitions[new.name])
            yield from self._compare_fields(new.name, self.old.definitions[old.name], self.new.definitions[new.name])
        else:
            for old_part, new_part in zip(old.parts, new.parts, strict=True):
                yield from self._compare(f"{place}[]", old_part, new_part)

    def _likeness(self, old: Type, new: Type) -> tuple[bool, ...]:
        if old.kind != new.kind or not old.name:
            return (old.kind == new.kind, _allows_all(old, new))
        before, now = self.old.definitions[old.name], self.new.definitions[new.name]
        return (True, (before.tag, before.form) == (now.tag, now.form), old.name == new.name)

    def _compare_fields(self, owner: str, old: Definition, new: Definition) -> Iterator[str]:
        if (old.form, old.tag) != (new.form, new.tag):
            yield f"{owner} is stored in another form, or with another tag"
        yield from _moved(owner, old, new)
        for name in old.fields or old.codes:
            if name not in (new.fields or new.codes):
                yield f"{owner}.{name} was removed or renamed"
        for name, field in new.fields.items():
            before = old.fields.get(name)
            if field.is_required and not (before and before.is_required):
                yield f"{owner}.{name} needs a default"
            if before and before.passing != field.passing:
                yield f"{owner}.{name} is passed in another way"
            if before:
                yield from self._compare(f"{owner}.{name}", before.type, field.type)
            else:
                self.added.add((owner, name))


def _moved(owner: str, old: Definition, new: Definition) -> Iterator[str]:
    if old.tag and new.tag and old.tag != new.tag:
        yield f"the tag of {owner} has changed from {old.tag} to {new.tag}"
    for name, code in old.codes.items():
        if new.codes.get(name, code) != code:
            yield f"{name} in {owner} has changed from {code} to {new.codes[name]}"


def _keeps(value: object, kind: Type) -> bool:
    """Whether this type reads a literal's value as it is."""
    try:
        return type(Validator({}).read(value, kind)) is type(value)
    except ValueError, KeyError:  # KeyError: it names a record
        return any(_keeps(value, member) for member in kind.parts if kind.kind == "union")


def _allows_all(old: Type, new: Type) -> bool:
    for name, limit in new.limits.items():
        if name not in old.limits or not _IS_WIDER.get(name, operator.eq)(limit, old.limits[name]):
            return False
    return set(old.values) <= set(new.values)


def _show(kind: Type) -> str:
    parts = f"[{', '.join(map(_show, kind.parts))}]" if kind.parts else ""
    return (kind.name or kind.kind.removeprefix("var")) + parts
