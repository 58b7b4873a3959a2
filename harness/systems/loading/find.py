"""Find a system, either by the name of a bundled one or in the user's file.

``etcd`` names a module in ``bundled/``, ``my_store.py`` any file, and ``my_store.py:Second`` one of several classes in
it. Further words are appended to the command of every node: ``etcd --unsafe-no-fsync``. The class may also
be a ``StateMachine`` of the library.

Any error in the user's file is reported as a user error, with its line. A plan contains a copy of the file, so it still
runs if the file is moved or changed.
"""

import hashlib
import importlib.util
import os
import shlex
import sys
import traceback
from collections.abc import Sequence
from itertools import chain
from pathlib import Path
from types import ModuleType
from typing import Any

import msgspec

from harness.errors import UserError
from harness.host.hidden_packages import SIBLINGS
from harness.host.run_cache import cached_for_run
from harness.host.trust import admit
from harness.record.redaction.arguments import concealed_arguments
from harness.record.redaction.masking import reveal
from harness.systems.loading.declared import invalid_declarations, invalid_settings
from harness.systems.loading.pickling import unpickled
from harness.systems.own_code import calls
from harness.systems.own_code.calls import NEVER_RUNS, UserCodeError, as_raised, call, is_generator_function, message_of
from harness.systems.own_code.modules import importing_first_from, keep_importable, run_as_module
from harness.systems.own_code.places import definition_of, line_of, place_of
from harness.systems.settings import Between, allows
from harness.systems.system import System
from harness.systems.validation.member_checks import invalid_class, invalid_members
from harness.systems.validation.member_types import unusable_values
from harness.workloads.specified.loading import is_state_machine
from nemesis.plan import SystemUsed
from nemesis.suggest import did_you_mean
lazy from harness.systems.bundled.paxos_server import server_of

FOLDER = Path(__file__).parents[1] / "bundled"
BUNDLED = (
    *("etcd", "redis", "zookeeper", "rabbitmq", "nats", "beanstalkd", "gearmand", "mosquitto", "memcached"),
    *("postgresql", "mariadb", "tarantool", "antietcd", "pysyncobj", "pyraft", "paxos_package", "raft_kv", "maelstrom"),
    *("mongodb", "patroni", "ovsdb", "paxos_server", "paxos_queues"),
)
"""The bundled systems. Each is a module in ``FOLDER``, with one class."""
DEFAULT_SYSTEM = "multi-paxos"
"""The name of the built-in Paxos, which is tested if no system is named."""
INSTALLED_AS = {"paho": "paho-mqtt", "psycopg": "'psycopg[binary]'", "pyraft": "--no-deps pyraft"}
"""Import name -> the arguments of `pip install`, where they differ.

pyraft pins old versions of redis and setuptools that its server does not use.
"""
_NAMED_AS = "__named_as__"
"""A variable in the module of a system file: its path as the user wrote it. ``__file__`` is absolute."""
_NEVER_GENERATORS = (
    "setup",
    "ready",
    "after_restart",
    "replace",
    "connect",
    "connect_cluster",
    "submit",
    "submit_line",
)
"""These hooks cannot be generators. The others may yield the items of their result."""
SIMILARITY = 0.85
"""How similar a name must be to a known one to count as misspelt."""


class SystemMistake(UserError):
    """The system cannot be used because of an error in its file or its name."""


def named(text: str, settings: Sequence[str] = ()) -> SystemUsed:
    """The plan's description of the system given by ``--system TEXT --set NAME=VALUE …``. Raises SystemMistake."""
    return msgspec.structs.replace(_named(text), settings=parse_settings(settings))


def parse_settings(settings: Sequence[str]) -> dict[str, str]:
    """The values of ``--set NAME=VALUE …``. Raises SystemMistake."""
    chosen = {}
    for setting in settings:
        name, equals, value = setting.partition("=")
        if not equals:
            raise SystemMistake(f"--set {setting!r}: write NAME=VALUE, for instance --set {setting or 'reads'}=replica")
        chosen[name.strip()] = value.strip()
    return chosen


def _has_no_arguments(text: str) -> bool:
    """Whether the text is just FILE or FILE:CLASS. The file's name may then contain spaces without quotes."""
    file, colon, class_name = text.rpartition(":")
    is_class = bool(colon) and class_name.isidentifier()
    return os.path.isfile(file if is_class else text)  # noqa: PTH113 (Path raises an error for a long name)


def _named(text: str) -> SystemUsed:
    words = [text] if _has_no_arguments(text) else _words(text)
    if not words:
        raise SystemMistake("--system is empty; `torture list systems` lists the bundled ones")
    name, *arguments = words
    path, _, class_name = name.partition(".py:")
    if name.endswith(".py") or class_name:
        file = Path(path + ".py" if class_name else name)
        directory = "" if file.is_absolute() else str(Path.cwd())
        return SystemUsed(name, concealed_arguments(arguments), _text_of(file), directory=directory)
    if name not in BUNDLED:
        here = f"; for your own file, write ./{name}.py" if Path(f"{name}.py").is_file() else ""
        known = (DEFAULT_SYSTEM, *BUNDLED)
        raise SystemMistake(
            f"unknown system {name!r}{did_you_mean(name, known)}{here}; the bundled systems are "
            f"{', '.join(known)}. To test your own, start with `torture init my_store.py`"
        )
    return SystemUsed(name, concealed_arguments(arguments))


def load(used: SystemUsed) -> System:
    """The system that a plan names. Raises SystemMistake."""
    system = load_unchecked(used)
    key = (type(system), used.arguments, *used.settings.items())
    cached_for_run(key, lambda: _must_have_valid_members(system, used))
    return system


def load_unchecked(used: SystemUsed) -> System:
    """For a process of a run, whose harness has checked the system's members."""
    admit_system(used)
    if used.pickled:
        system = unpickled(used)
        _must_be_complete(type(system), Path(type(system).__module__))
        return _with_settings(system, used)
    key = (_find_class, used.name, used.text, used.directory, os.getcwd())  # noqa: PTH109 (it is only a key)
    class_, file, folder = cached_for_run(key, lambda: _find_class(used))
    if folder is not None:
        keep_importable(folder)
    arguments = tuple(map(reveal, used.arguments))
    try:
        system = call(class_, arguments, limit_s=None)
    except UserCodeError as error:
        raise SystemMistake(f"{_where(error, file)}: {class_.__name__}() fails: {_summary(error)}") from error
    return _with_settings(system, used)


def _find_class(used: SystemUsed) -> tuple[type[System], Path, Path | None]:
    """The class, its file as it was named, and the real folder of a user's file."""
    folder = None
    path, _, class_name = used.name.partition(".py:")
    if used.text is None:
        if used.name not in BUNDLED:
            raise SystemMistake(f"unknown system {used.name!r}{did_you_mean(used.name, BUNDLED)}")
        file = FOLDER / f"{used.name}.py"
        text = file.read_text()
    else:
        file = Path(path + ".py" if class_name else used.name)
        text = used.text
        folder = located(file, used).resolve().parent
        keep_importable(folder)
    return _class_of(_module(file, text, located(file, used)), file, class_name), file, folder


def admit_system(used: SystemUsed) -> None:
    """Raises UntrustedCode. The place of a system file counts too, because it imports the modules beside it."""
    if used.pickled:
        admit(f"the pickled system {used.name!r}", "pickle", used.pickled, *filter(None, [used.directory]))
    elif used.text is not None:
        path, _, class_name = used.name.partition(".py:")
        file = Path(path + ".py" if class_name else used.name)
        admit(f"the plan's copy of {str(file)!r}", "system", used.text, str(located(file, used)))


def defines_machine(used: SystemUsed) -> bool:
    """Whether the system's file holds the state machine that its nodes run. Raises SystemMistake."""
    system = load(used)
    machine: Any = getattr(system, "machine", None)
    return is_state_machine(machine) and machine.__module__ == type(system).__module__


def located(file: Path, used: SystemUsed) -> Path:
    """The absolute path of a file that a plan names: in the current directory, or else where the plan was made."""
    there = Path(used.directory, file)
    return (there if there.exists() and not file.exists() else file).absolute()


def _with_settings(system: System, used: SystemUsed) -> System:
    if mistake := next(invalid_settings(system), ""):
        raise SystemMistake(f"{used.name}: {type(system).__name__}.{mistake}")
    for name, value in used.settings.items():
        _must_be_setting(used.name, system.settings, name, value)
    system.chosen = dict(used.settings)
    return system


def _must_have_valid_members(system: System, used: SystemUsed) -> None:
    if mistake := next(chain(unusable_values(system), invalid_declarations(system), invalid_members(system)), ""):
        raise SystemMistake(f"{used.name}: {type(system).__name__}.{mistake}")
    for name in (*_NEVER_GENERATORS, *system.actions):
        hook = getattr(system, name, None)
        if is_generator_function(hook):
            raise SystemMistake(f"{definition_of(hook) or used.name}: {type(system).__name__}.{name}() {NEVER_RUNS}")


def call_hook(system: System, name: str, *arguments: object) -> Any:
    """Call a hook that describes the system, such as ``command``. Raises UserError, with the line of its file."""
    try:
        return call(getattr(system, name), *arguments, limit_s=calls.HOOK_LIMIT_S, yields=[])
    except UserCodeError as error:
        if isinstance(error.raised, UserError):
            raise error.raised from error.raised.__cause__
        if error.raised is None:
            advice = "do slow work, such as a build, before the test or at the top level of the file"
            raise SystemMistake(f"{error.place or file_of(system)}: {name}() {error.event}; {advice}") from error
        raise SystemMistake(describe_error(system, error)) from error


def describe_error(system: System, error: BaseException) -> str:
    """Describe an exception from one of the system's hooks, with the line of its file."""
    return f"{_where(error, Path(file_of(system)))}: {_summary(error)}"


def file_of(system: System) -> str:
    """Return the system's file, as tracebacks name it."""
    names = vars(sys.modules[type(system).__module__])
    return str(names.get(_NAMED_AS) or names.get("__file__"))


def folder_of(system: System) -> Path:
    """The directory to which the system's paths are relative.

    It is that of its file if it exists here, else the current one.
    """
    file = getattr(sys.modules.get(type(system).__module__), "__file__", None)
    return Path(file).absolute().parent if file and Path(file).parent.is_dir() else Path.cwd()


def _must_be_setting(system: str, settings: dict[str, tuple[str, ...]], name: str, value: str) -> None:
    if name not in settings:
        known = f"it has {', '.join(settings)}" if settings else "it has none"
        raise SystemMistake(f"{system} has no setting {name!r}{did_you_mean(name, settings)}; {known}")
    if not allows(settings[name], value):
        if isinstance(settings[name], Between):
            raise SystemMistake(f"--set {name}={value}: {system} takes a whole number, such as {settings[name][0]}")
        values = " or ".join(f"{name}={choice}" for choice in settings[name])
        raise SystemMistake(f"--set {name}={value}{did_you_mean(value, settings[name])}: {system} takes {values}")


def must_have_packages(system: System) -> None:
    """Raises SystemMistake if the system's clients need a package that is not installed."""
    for package in system.packages:
        spec = importlib.util.find_spec(package)
        is_system_file = spec is not None and spec.origin == os.path.realpath(file_of(system))
        if spec is None or is_system_file:
            raise SystemMistake(
                f"{system.name}: its clients need the package {package}; install it where torture runs: "
                f"{sys.executable} -m pip install {INSTALLED_AS.get(package, package)}"
            )


def _words(text: str) -> list[str]:
    try:
        return shlex.split(text)
    except ValueError as error:
        raise SystemMistake(f"--system {text!r} cannot be read: {error}") from None


def _text_of(path: Path) -> str:
    try:
        return path.read_text("utf-8-sig")
    except FileNotFoundError:
        raise SystemMistake(f"{path}: no such file; `torture init {path}` creates an example") from None
    except UnicodeDecodeError as error:
        raise SystemMistake(f"{path} is not a UTF-8 Python file: {error}") from None
    except OSError as error:
        raise SystemMistake(f"{path} cannot be read: {error.strerror}") from None


def _module(file: Path, text: str, path_here: Path) -> ModuleType:
    """Run ``text`` as a module, once. Errors name ``file``, and imports are also searched beside ``path_here``."""
    name = f"torture_system_{file.stem}_{hashlib.sha256(text.encode()).hexdigest()[:16]}"
    if name in sys.modules and sys.modules[name].__file__ == str(path_here):
        return sys.modules[name]
    attributes = {
        "__file__": str(path_here),  # a node, which runs in its own folder, may be told to run this file
        _NAMED_AS: str(file),
    }
    try:
        with importing_first_from(path_here.resolve().parent):
            return run_as_module(name, text, str(file), **attributes)
    except UserCodeError as error:
        raise SystemMistake(f"{_where(error, file)}: {_summary(error)}{_import_advice(error.raised)}") from error


def _import_advice(error: BaseException | None) -> str:
    package = (error.name or "").partition(".")[0] if isinstance(error, ImportError) else ""
    if package in ("harness", *SIBLINGS):
        return (
            "; only the names in the manual are stable, so import one of those. "
            "For a stored plan, pass the corrected file with --system"
        )
    if not package or not isinstance(error, ModuleNotFoundError):
        return ""
    package = INSTALLED_AS.get(package, package)
    if Path(package).is_dir() or Path(f"{package}.py").is_file():
        return "; to import it from the current directory, put PYTHONPATH=$PWD before the command"
    return f"; install it where torture runs: {sys.executable} -m pip install {package}"


def _where(error: BaseException, file: Path) -> str:
    """The line of the file that led to the error, or else that of the user's other file."""
    raised = as_raised(error)
    if line := line_of(raised, str(file)):
        return f"{file}{line}"
    place = error.place if isinstance(error, UserCodeError) else place_of(raised)
    return str(place or file)


def _summary(error: BaseException) -> str:
    error = as_raised(error)
    if isinstance(error, UserError):
        return str(error)
    if isinstance(error, KeyError) and traceback.extract_tb(error.__traceback__)[-1].filename == "<frozen os>":
        # It comes from os.environ[NAME].
        return f"the variable {error.args[0]} is not set; set it in your shell"
    if isinstance(error, SyntaxError):
        return f"{error.msg}: {(error.text or '').strip()}".rstrip(": ")
    return f"{type(error).__name__}: {message_of(error)}".rstrip(": ")


def _class_of(module: ModuleType, file: Path, class_name: str) -> type[System]:
    """The class of that name, or else the file's only system that is not the base class of another.

    A state machine stands for the library's server, if it is named or the file has no system.
    """
    classes = {
        name: value
        for name, value in vars(module).items()
        if isinstance(value, type) and value.__module__ == module.__name__
    }
    systems = {name: value for name, value in classes.items() if issubclass(value, System)}
    machines = {name: value for name, value in classes.items() if is_state_machine(value)}
    own = systems | machines if class_name else systems or machines
    if class_name and class_name not in own:
        known = ", ".join(own) or "none"
        raise SystemMistake(f"{file} has no system {class_name!r}{did_you_mean(class_name, own)}; it has {known}")
    bases = {base for candidate in own.values() for base in candidate.__mro__[1:]}
    names = [class_name] if class_name else [name for name, candidate in own.items() if candidate not in bases]
    if not names:
        advice = (
            "derive a class from harness.System, harness.Consensus or paxos_impl.StateMachine, "
            "or start with `torture init example.py`; add --paxos for a Paxos"
        )
        raise SystemMistake(f"{file} defines no system; {advice}")
    if len(names) > 1:
        which = " or ".join(f"--system {file}:{name}" for name in names)
        raise SystemMistake(f"{file} defines {len(names)} systems; choose one: {which}")
    if names[0] in machines:
        return server_of(machines[names[0]])
    _must_be_complete(own[names[0]], file)
    return own[names[0]]


def _must_be_complete(class_: type[System], file: Path) -> None:
    mistake = next(invalid_class(class_, file, SIMILARITY), "")
    if mistake:
        raise SystemMistake(mistake)
