"""A system file's declarations for the checkers. A run records them, so that checking needs none of its code."""

import inspect
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

import msgspec

from harness.errors import UserError
from harness.systems.loading.hooks import other_sizes, roles_of, trusted_names
from harness.systems.system import Cluster, System, defines_digest
from nemesis.faults import KINDS
from nemesis.faults.clients import MAX_VALUE_BYTES
from nemesis.faults.corrupt import DAMAGE
from nemesis.suggest import did_you_mean
from nemesis.targets import majority_size
from nemesis.tolerance import storage_promises

NOTE = "checks"
"""The kind of the note under which ``Declared`` is stored in a run's record."""
ALL_NODES = "all"
QUORUM_NOTE = "quorum"
"""The kind of the note that resolves ``System.quorum_sizes`` to names: ``quorums`` lists (nodes, how many are needed)."""
TRUSTED_NOTE = "trusted"
"""The kind of the note that resolves ``System.trusted``: NODE or NODE.PROCESS -> the name under which it is trusted."""
ROLES_NOTE = "node_roles"
"""The kind of the note that resolves ``System.roles``: node -> its role."""
SILENT_NOTE = "not_listening"
"""The note at the end of a run that a trusted node listens on no port, although it did before the load."""


class Declared(msgspec.Struct, frozen=True, omit_defaults=True):
    """Copies of the ``System`` attributes with the same names. ``checkers`` holds only the checkers' names."""

    agreement: dict[str, str] = {}
    never_decreases: dict[str, str] = {}
    never_decreases_until_restart: dict[str, str] = {}
    log_events: dict[str, str] = {}
    expected_errors: str = ""
    checkers: tuple[str, ...] = ()
    digest: bool = False
    read_only_after: tuple[str, ...] = ()
    cluster_sizes: tuple[int, ...] = ()
    """Without the usual size."""
    quorum_sizes: dict[str, int] = {}
    claims_majority: bool = False
    """Whether it must serve with a majority of each role, even without ``quorum_sizes``."""

    @property
    def patterns(self) -> tuple[str, ...]:
        """The lines that match these are kept, however long a log is."""
        named = (self.agreement, self.never_decreases, self.never_decreases_until_restart, self.log_events)
        return tuple(filter(None, (*(pattern for group in named for pattern in group.values()), self.expected_errors)))


def declared_by(system: System) -> Declared:
    return Declared(
        agreement=dict(system.agreement),
        never_decreases=dict(system.never_decreases),
        never_decreases_until_restart=dict(system.never_decreases_until_restart),
        log_events=dict(system.log_events),
        expected_errors=system.expected_errors,
        checkers=tuple(checker_name(checker) for checker in system.checkers),
        digest=defines_digest(system),
        read_only_after=tuple(system.read_only_after),
        cluster_sizes=other_sizes(system),
        quorum_sizes=dict(system.quorum_sizes),
        claims_majority=bool(system.learned and system.failover_s),
    )


def quorums_of(system: System, cluster: Cluster) -> list[tuple[list[str], int]]:
    """(node names, how many of them are needed) for each of the system's ``quorum_sizes``.

    Trusted nodes are no part of a majority. Without ``quorum_sizes``, such a system needs most nodes of every role.
    """
    sizes = system.quorum_sizes
    if not sizes and trusted_names(system):
        sizes = {role: majority_size(count) for role, count in Counter(node.role for node in cluster.nodes).items()}
    return [
        ([node.name for node in cluster.nodes if role in (ALL_NODES, node.role)], size) for role, size in sizes.items()
    ]


def must_have_quorums(system: System, roles: Sequence[str]) -> None:
    """Raises UserError if the nodes, which have these roles, are too few for ``quorum_sizes``."""
    if len(roles) in other_sizes(system):  # the quorums are those of the usual size
        return
    for role, size in system.quorum_sizes.items():
        nodes = len(roles) if role == ALL_NODES else roles.count(role)
        if size > nodes:
            raise UserError(
                f"{type(system).__name__}.quorum_sizes asks for {size} nodes of {role!r}, but the run has {nodes}; "
                "lower it, or add nodes"
            )


def checker_name(checker: object) -> str:
    """The checker's ``name``, or else its class or function name: ``NoGaps`` and ``no_gaps`` become ``no-gaps``."""
    own = getattr(checker, "__name__", type(checker).__name__)
    derived = re.sub(r"(?<=[a-z0-9])(?=[A-Z])|_", "-", own).strip("-<>").lower()
    return str(getattr(checker, "name", "") or derived)


def groups(pattern: re.Pattern[str], prefix: str) -> list[str]:
    """The pattern's groups ``key``, ``key2``, ``key_shard``, … (or ``value``, …), from left to right."""
    return sorted((name for name in pattern.groupindex if name.startswith(prefix)), key=pattern.groupindex.__getitem__)


def invalid_declarations(system: System) -> Iterator[str]:
    """Yield a message for each invalid declaration of the system, so that a run can be refused before it starts."""
    yield from _invalid_patterns(system)
    yield from _invalid_lists(system)
    yield from _invalid_quorums(system)
    if type(system.max_value_bytes) is not int or not 0 <= system.max_value_bytes <= MAX_VALUE_BYTES:
        yield f"max_value_bytes must be a number from 0 to {MAX_VALUE_BYTES}, not {system.max_value_bytes!r}"


def invalid_settings(system: System) -> Iterator[str]:
    if not isinstance(system.settings, dict):
        yield 'settings must be a dict from names to their values, such as {"sync": ("yes", "no")}'
        return
    for name, values in system.settings.items():
        if isinstance(values, str):
            yield f"settings[{name!r}] must list its values, the default first, such as ({values!r}, 'other')"
        elif not isinstance(values, Sequence) or not values:
            yield f"settings[{name!r}] must list its values, the default first, such as ('yes', 'no'), not {values!r}"


def _invalid_quorums(system: System) -> Iterator[str]:
    sizes = system.quorum_sizes
    if not isinstance(sizes, dict) or not all(type(size) is int and size > 0 for size in sizes.values()):
        yield 'quorum_sizes must give a number of nodes for each role, such as {"store": 2} or {"all": 4}'
        return
    known = [ALL_NODES, *roles_of(system)]
    for role in sizes:
        if role not in known:
            yield f"quorum_sizes names {role!r}, but it can name only: {', '.join(known)}"


def _invalid_patterns(system: System) -> Iterator[str]:
    for attribute in ("agreement", "never_decreases", "never_decreases_until_restart", "log_events"):
        patterns = getattr(system, attribute)
        if not isinstance(patterns, dict):
            example = r'{"term": r"term (?P<value>\d+)"}'
            yield f"{attribute} must be a dict from names to regular expressions, such as {example}"
            continue
        for name, pattern in patterns.items():
            if mistake := _pattern_mistake(attribute, pattern):
                yield f"{attribute}[{name!r}] {mistake}"
    for attribute in ("expected_errors", "include_code", "exclude_code"):
        if mistake := _pattern_mistake(attribute, getattr(system, attribute)):
            yield f"{attribute} {mistake}"


def _invalid_lists(system: System) -> Iterator[str]:
    if not set(system.read_only_after) <= KINDS.keys():
        yield f'read_only_after must list kinds of fault, such as ("disk_full",), not {system.read_only_after!r}'
    yield from _invalid_choices("storage_promises", system.storage_promises, storage_promises.PROMISES)
    yield from _invalid_choices("corruptions", system.corruptions, DAMAGE.choices)
    if not system.corruptions:
        yield 'corruptions must not be empty; the default is ("bit",)'
    if not isinstance(system.actions, Iterable):  # a single name works in written plans, so it stays allowed
        yield f'actions must list the names of methods, such as ("snapshot",), not {system.actions!r}'
    if not isinstance(system.undoes, dict):
        yield 'undoes must be a dict from an action to the one that it undoes, such as {"rejoin": "decommission"}'
    else:
        unknown = [name for pair in system.undoes.items() for name in pair if not hasattr(system, str(name))]
        if unknown:
            yield f"undoes names {unknown[0]!r}, which is not a method of the system"
    if isinstance(system.removes_node, list | tuple):
        for name in system.removes_node:
            if not callable(getattr(system, str(name), None)):
                yield f"removes_node names {name!r}, which is not a method of the system"
    if not isinstance(system.checkers, list | tuple):
        yield "checkers must be a list, such as [MyChecker]"
        return
    for checker in system.checkers:
        is_function = callable(checker) and not inspect.isclass(checker)
        if not is_function and not callable(getattr(checker, "check", None)):
            yield f"checkers: {checker!r} is neither a Checker with a method check(self, run) nor a function of the run"


def _invalid_choices(attribute: str, chosen: object, known: tuple[str, ...]) -> Iterator[str]:
    if not isinstance(chosen, tuple | list | set | frozenset):
        yield f'{attribute} must be a tuple, such as ("{known[0]}",), not {chosen!r}'
        return
    for name in chosen:
        if name not in known:
            yield f"{attribute} has the unknown entry {name!r}{did_you_mean(str(name), known)}; use {', '.join(known)}"


def _pattern_mistake(attribute: str, pattern: object) -> str:
    if not isinstance(pattern, str):
        return f"must be a regular expression in a string, not {type(pattern).__name__}"
    try:
        compiled = re.compile(pattern)
    except re.error as error:
        return f"is not a regular expression: {error}"
    if attribute == "agreement" and not (groups(compiled, "key") or groups(compiled, "value")):
        return (
            r"needs a group (?P<key>...), a group (?P<value>...) or both, as in r'applied (?P<key>\d+): (?P<value>.*)'"
        )
    if attribute.startswith("never") and not groups(compiled, "value"):
        return r"needs a group (?P<value>...) around the number, as in r'term (?P<value>\d+)'"
    return ""
