"""What a node runs in one incarnation (from a start to the next exit). Every backend starts its nodes from this."""

import os
import pwd
import shlex
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec
from msgspec.structs import replace

from harness.systems.launching.container import Container
from harness.systems.launching.placement import service_of, with_services
from harness.systems.loading.find import SystemMistake, call_hook
from harness.systems.loading.hooks import has_hook, images_of, node_roles
from harness.systems.loading.secret_values import note_given
from harness.systems.programs import search_path
from harness.systems.root_files.root import Root
from harness.systems.system import Cluster, Node, System
from nemesis.plan.validation import is_name

PROXIES = ("http_proxy", "https_proxy", "ftp_proxy", "all_proxy", "no_proxy")
NOBODY = 65534
ON_TERMINAL = {"TERM": "dumb", "NO_COLOR": "1"}
ON_PIPE = {"PYTHONUNBUFFERED": "1"}
"""For output to a pipe.

Unbuffered Python writes each ``print`` argument separately, so lines of two threads can mix.
"""


class Process(msgspec.Struct, frozen=True):
    """One command of a node, including any child processes. It runs in the node's folder."""

    name: str
    """Empty if the system defines a single ``command`` instead of ``processes``."""
    command: tuple[str, ...]
    environment: dict[str, str]
    """The complete environment."""
    terminal: bool = True
    """Whether its standard output is a terminal."""


class Incarnation(msgspec.Struct, frozen=True):
    processes: tuple[Process, ...]
    files: dict[str, str]
    """The files to write and sync in the node's folder before the start: name -> text."""
    user: int
    group: int
    """The user and group that the processes, and the node's files, appear to have."""
    isolated: bool
    """If true, the node cannot see the other nodes' disks."""
    root: Root | None = None
    preparation: tuple[str, ...] = ()
    """The words before the first process's own command, which run the steps of ``prepare()``. They also work alone."""

    def without_preparation(self) -> Incarnation:
        first, *others = self.processes
        first = replace(first, command=first.command[len(self.preparation) :])
        return replace(self, processes=(first, *others), preparation=())


def make_cluster(system: System, names: Sequence[str], address: Callable[[int], str], data: Path) -> Cluster:
    """Return the nodes of a run, with their folders below ``data``. ``address`` maps a node's number to its address."""
    roles = node_roles(system, len(names))
    nodes = []
    for number, (name, role) in enumerate(zip(names, roles, strict=True)):
        ordinal = roles[: number + 1].count(role)
        nodes.append(Node(name, number, address(number), data / name, role=role, ordinal=ordinal))
    return with_services(system, Cluster(tuple(nodes)))


def incarnation(
    system: System,
    node: Node,
    cluster: Cluster,
    *,
    empty_disk: bool,
    inherited: Mapping[str, str] = os.environ,
    container: Container | None = None,
) -> Incarnation:
    """Describe the node's next start; set ``node.incarnation`` and ``node.upgrades`` first.

    ``empty_disk`` is true at the first start and after a wipe. ``inherited`` is the base environment, which the system
    and image extend. Raises UserError.
    """
    if container is not None and service_of(system, node).once:
        return _job(container, inherited)
    commands = commands_of(system, node, cluster)
    own = environment_of(system, node, cluster)
    files = _dictionary_from(system, "files", node, cluster) if empty_disk else {}
    before = call_hook(system, "prepare", node, cluster) if empty_disk and has_hook(system, "prepare") else []
    for name in files:
        if Path(name).is_absolute() or Path(os.path.normpath(name)).is_relative_to(".."):
            raise SystemMistake(f"{_name(system)}: files() names {name!r}; give a relative path inside node.folder")
    note_given(commands.values(), own, files)
    environment = _base_environment(system, inherited, container) | own
    if container is not None:
        commands = {name: container.command(words, environment["PATH"]) for name, words in commands.items()}
    first = next(iter(commands))
    commands[first] += system.arguments
    preparation = _preparation(system, before) if before else ()
    commands[first] = preparation + commands[first]
    user, group = _account(system, container)
    processes = tuple(Process(name, command, environment, bool(system.terminal)) for name, command in commands.items())
    if container is None:
        return Incarnation(processes, files, user, group, isolated=system.isolated is True, preparation=preparation)
    return Incarnation(processes, files, user, group, isolated=True, root=container.root, preparation=preparation)


def environment_of(system: System, node: Node, cluster: Cluster) -> dict[str, str]:
    """The variables that the system adds for this node. Raises SystemMistake."""
    variables = _dictionary_from(system, "environment", node, cluster)
    return {name: str(value) for name, value in variables.items()}


def _dictionary_from(system: System, hook: str, node: Node, cluster: Cluster) -> dict[str, Any]:
    returned = call_hook(system, hook, node, cluster)
    try:
        return dict(returned)
    except TypeError, ValueError:
        raise SystemMistake(f"{_name(system)}: {hook}() must return a dict, not {returned!r:.200}") from None


def _base_environment(system: System, inherited: Mapping[str, str], container: Container | None) -> dict[str, str]:
    environment = {name: value for name, value in inherited.items() if name.lower() not in PROXIES}
    environment.pop("PYTHONUNBUFFERED", None)
    environment |= ON_TERMINAL if system.terminal else ON_PIPE
    environment |= container.environment if container else {"PATH": search_path()}
    return environment


def _preparation(system: System, steps: Sequence[object]) -> tuple[str, ...]:
    """A shell that runs the steps, and then its arguments: ``{ A && B && :; } && exec COMMAND``."""
    script = "".join(f"{shlex.join(command_words(system, 'each command of prepare()', step))} && " for step in steps)
    return ("sh", "-c", f'{{ {script}:; }} </dev/null >&2 && exec "$@"', "prepare")


def _account(system: System, container: Container | None) -> tuple[int, int]:
    """The user and the group."""
    user, group = (container.user, container.group) if container else (os.getuid(), os.getgid())
    if not system.refuses_root:
        return user, group
    # Such programs also look up their user's name, and `docker run --user` gives it none.
    is_nameless = container is None and not _has_name(user)
    if user == 0 or is_nameless:
        return NOBODY, NOBODY
    return user, group


def _has_name(user: int) -> bool:
    try:
        pwd.getpwuid(user)
    except KeyError:
        return False
    return True


def _job(container: Container, inherited: Mapping[str, str]) -> Incarnation:
    """A job runs its image's command. The system's hooks and arguments are meant for nodes."""
    environment = {**inherited, **ON_PIPE, **container.environment}
    process = Process("", container.command((), environment["PATH"]), environment, terminal=False)
    return Incarnation(
        processes=(process,), files={}, user=container.user, group=container.group, isolated=True, root=container.root
    )


def process_names(system: System, cluster: Cluster) -> dict[str, tuple[str, ...]]:
    """Node -> the names of its processes; empty for a system with a single ``command``. Raises SystemMistake."""
    nodes = cluster.nodes if has_hook(system, "processes") else ()
    return {node.name: tuple(commands_of(system, node, cluster)) for node in nodes}


def client_command(system: System, node: Node, cluster: Cluster) -> tuple[str, ...]:
    """The command line of the system's client program for this node. Raises SystemMistake."""
    return command_words(system, "client_command()", call_hook(system, "client_command", node, cluster))


def source_name(node: str, process: str) -> str:
    """The name of a process in logs and notes: ``n1.etcd``, or ``n1`` if the process is unnamed."""
    return f"{node}.{process}" if process else node


def commands_of(system: System, node: Node, cluster: Cluster) -> dict[str, tuple[str, ...]]:
    """Map each process name to its command. An empty command means the image's default command."""
    if not has_hook(system, "processes"):
        words = [] if type(system).command is System.command else call_hook(system, "command", node, cluster)
        if words == [] and node.role in images_of(system):
            return {"": ()}
        return {"": command_words(system, "command()", words)}
    named = call_hook(system, "processes", node, cluster)
    if not isinstance(named, Mapping) or not named or not all(_is_process_name(name) for name in named):
        raise SystemMistake(
            f"{_name(system)}: processes() must return names (letters, digits, - and _) with their commands, such as "
            f'{{"store": ["my-store", "--port=7000"]}}, not {named!r:.200}'
        )
    return {name: command_words(system, f"the command of process {name!r}", command) for name, command in named.items()}


def _is_process_name(name: object) -> bool:
    return isinstance(name, str) and is_name(name) and "." not in name and not name.isdigit()


def command_words(system: System, what: str, command: Any) -> tuple[str, ...]:
    """Validate a command and convert its words to strings. Numbers and paths are accepted as words."""
    words = () if isinstance(command, str | bytes) or not hasattr(command, "__iter__") else tuple(command)
    if not words or not all(isinstance(word, str | int | float | os.PathLike) for word in words):
        raise SystemMistake(
            f'{_name(system)}: {what} must be a list of strings, such as ["my-store", "--port=7000"], not '
            f"{command!r:.200}"
        )
    return tuple(str(word) for word in words)


def _name(system: System) -> str:
    return system.name or type(system).__name__
