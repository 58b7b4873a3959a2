"""Stacks of the code under test, and the text of its source lines."""

import ast
import linecache
import re
import traceback
from collections.abc import Iterable
from contextlib import suppress
from functools import cache
from pathlib import Path
from types import CodeType, FrameType

from msgspec.structs import replace

import harness
import paxos_impl
from harness.failures.explaining.sources import AROUND_LINES, MAX_LINE_CHARACTERS, MAX_SOURCES
from harness.record.explanation import Event, Frame, Source
from paxos_impl.mutants.registry import MutantError, files_of
from reports.wording import shown

Stack = tuple[Frame, ...]
"""The innermost frame comes first."""

MAX_STATEMENT = 160
_HARNESS = Path(harness.__file__).parent
_PACKAGE = Path(paxos_impl.__file__).parent
_DISPATCHERS = ("Agent.receive", "Agent.fire_timers", "Component.", "Gate.send", "Node.")
"""These only pass an event on, so they say nothing about a step."""
_VERSION = re.compile(r"@[0-9a-f]{8}$")
"""Ends the name of a user's planted bug that runs from the plan's copy of its file."""
_ENTRY_POINTS = ("SimulatedCluster._step", "SimulatedLoad.step", "EventLoop.run_until", "Simulation.run")
"""Frames beyond these belong to the caller of the simulator."""


def is_tested(code: CodeType) -> bool:
    """Whether the code is that of the agents, including a user's planted bug."""
    return _is_tested_file(code.co_filename)


@cache
def _is_tested_file(file: str) -> bool:
    path = Path(file)
    if path.is_relative_to(_PACKAGE):
        return True
    is_library = path.is_relative_to(Path(ast.__file__).parent) or "site-packages" in path.parts
    return not (is_library or path.is_relative_to(_HARNESS) or file.startswith("<"))


@cache
def frame_at(code: CodeType, line: int) -> Frame:
    function = code.co_qualname
    return Frame(function, _short_name(Path(code.co_filename)), line, is_own=not function.startswith(_DISPATCHERS))


def frame_in(file: str, line: int, function: str) -> Frame | None:
    """A frame of a printed traceback; None if it is not in the code under test."""
    return Frame(function, _short_name(Path(file)), line) if _is_tested_file(file) else None


def _short_name(path: Path) -> str:
    return str(path.relative_to(_PACKAGE.parent) if path.is_relative_to(_PACKAGE) else path)


def stack_at(innermost: FrameType | None) -> Stack:
    return _agent_frames(traceback.walk_stack(innermost))


def stack_of(error: BaseException) -> Stack:
    """Where the exception was raised."""
    return _agent_frames(reversed(list(traceback.walk_tb(error.__traceback__))))


def _agent_frames(frames: Iterable[tuple[FrameType, int]]) -> Stack:
    """The frames of the code under test, up to the simulator's call into it."""
    stack = []
    for frame, line in frames:
        code = frame.f_code
        if is_tested(code):
            stack.append(frame_at(code, line))
        elif code.co_qualname in _ENTRY_POINTS:
            break
    return tuple(stack)


def own(stack: Stack) -> Stack:
    """The frames that are more than dispatch, or all if there are none."""
    return tuple(frame for frame in stack if frame.is_own) or stack


def file_name(file: str) -> str:
    """The name under which the user knows a file."""
    return _VERSION.sub("", file)


def location(frame: Frame) -> str:
    return f"{file_name(frame.file)}:{frame.line}, in {frame.function}"


def with_file_names(event: Event) -> Event:
    return replace(event, stack=tuple(replace(frame, file=file_name(frame.file)) for frame in event.stack))


def _lines(file: str) -> list[str]:
    if _VERSION.search(file):
        with suppress(MutantError):  # the plan's bug has not been loaded
            return files_of(f"{file}:ID")[file].splitlines(keepends=True)
    return linecache.getlines(str(_PACKAGE.parent / file))


@cache
def statements(file: str) -> dict[int, ast.stmt]:
    """Line -> the innermost statement there. It is empty if the file cannot be read."""
    try:
        tree = ast.parse("".join(_lines(file)))
    except SyntaxError:
        return {}
    found = {}
    for node in ast.walk(tree):  # outer statements come first
        if isinstance(node, ast.stmt):
            found.update(dict.fromkeys(range(node.lineno, (node.end_lineno or node.lineno) + 1), node))
    return found


def line_text(frame: Frame) -> str:
    lines = _lines(frame.file)
    return lines[frame.line - 1].strip() if 0 < frame.line <= len(lines) else ""


def place(frame: Frame) -> str:
    """``paxos_impl/acceptor.py:210, in Acceptor.on_accept: `self.send(source, Accepted(ballot, slot))```"""
    where = location(frame)
    text = line_text(frame)
    return f"{where}: `{shown(text, MAX_STATEMENT)}`" if text else where


def keyword_line(frame: Frame, name: str) -> Frame:
    """The line of a keyword argument in the frame's statement; the frame itself if there is none."""
    statement = statements(frame.file).get(frame.line)
    for node in ast.walk(statement) if statement else ():
        if isinstance(node, ast.keyword) and node.arg == name:
            return Frame(frame.function, frame.file, node.lineno)
    return frame


@cache
def trace_calls() -> dict[str, list[Frame]]:
    """Kind of event -> the calls in ``paxos_impl`` that trace it, without those of planted bugs."""
    calls: dict[str, list[Frame]] = {}
    for path in sorted(_PACKAGE.rglob("*.py")):
        if path.parent.name != "mutants":
            file = _short_name(path)
            for kind, frame in _trace_calls_below(ast.parse("".join(_lines(file))), file, ()):
                calls.setdefault(kind, []).append(frame)
    return calls


def _trace_calls_below(node: ast.AST, file: str, scope: tuple[str, ...]) -> Iterable[tuple[str, Frame]]:
    match node:
        case ast.ClassDef(name=name) | ast.FunctionDef(name=name):
            scope = (*scope, name)
        case ast.Call(func=ast.Attribute(attr="trace"), args=[ast.Constant(value=str(kind)), *_]):
            yield kind, Frame(".".join(scope), file, node.lineno)
    for child in ast.iter_child_nodes(node):
        yield from _trace_calls_below(child, file, scope)


def excerpts(events: Iterable[Event]) -> tuple[Source, ...]:
    """The lines around the events' frames, for the report. Those of key events and inner frames come first."""
    ranked = sorted(
        (not event.is_key, depth, frame.file, frame.line)
        for event in events
        for depth, frame in enumerate(own(event.stack))
    )
    places = dict.fromkeys((file, line) for _, _, file, line in ranked)
    sources = []
    for file, line in list(places)[:MAX_SOURCES]:
        first = max(1, line - AROUND_LINES)
        lines = _lines(file)[first - 1 : line + AROUND_LINES]
        if lines:
            sources.append(
                Source(file_name(file), line, first, tuple(text.rstrip()[:MAX_LINE_CHARACTERS] for text in lines))
            )
    return tuple(sources)
