"""Parses the thread dump of a JVM."""

import re

from harness.programs.lines.own_code import OwnCode
from harness.programs.virtual.questions import MAX_DEPTH, ProcessState
from harness.programs.virtual.stacks.stack import Call, Stack, origin_of
from harness.programs.virtual.stacks.tools import NoStacks

_THREAD = re.compile(r'^".* nid=(?P<id>0x[0-9a-f]+|\d+) .*\n(?P<body>(?:[ \t].*\n)*)', re.MULTILINE)
_FRAME = re.compile(r"\tat (?P<type>[^(\s]+)\.(?P<method>[^.(\s]+)\((?:[^)]*/)?(?P<file>[^:)]*)(?::(?P<line>\d+))?\)")
"""For example: at java.lang.Thread.run(java.base@17.0.15/Thread.java:840)"""
_BLOCKED = "State: BLOCKED"
MONITOR_ENTER = "monitorenter"
"""The innermost frame of a thread that waits to enter a ``synchronized`` block."""


def jvm_stacks(process: ProcessState, own: OwnCode) -> list[Stack]:
    if not process.thread_dump:
        raise NoStacks("A JVM printed no thread dump, so its stacks are missing. It was paused, or runs with -Xrs.")
    wanted = {thread.tid for thread in process.threads}
    stacks = []
    for thread in _THREAD.finditer(process.thread_dump):
        calls = [_call(frame, own) for frame in _FRAME.finditer(thread["body"])]
        if _BLOCKED in thread["body"]:
            calls.insert(0, Call(MONITOR_ENTER, MONITOR_ENTER, "", 0, origin_of(False, "")))
        if calls and (tid := int(thread["id"], 0)) in wanted:
            stacks.append(Stack(tuple(calls[:MAX_DEPTH]), tid))
    return stacks


def _call(frame: re.Match[str], own: OwnCode) -> Call:
    type_path = frame["type"].replace(".", "/")
    package, slash, _ = type_path.rpartition("/")
    file = package + slash + frame["file"] if "." in frame["file"] else ""
    is_own = own.has_class(type_path) and "$$Lambda" not in type_path
    function = f"{frame['type']}.{frame['method']}"
    return Call(function, frame["method"], file, int(frame["line"] or 0), origin_of(is_own, package))
