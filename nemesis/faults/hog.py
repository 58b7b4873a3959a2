"""The process gets little of its processor."""

from __future__ import annotations

from nemesis.faults.fault import ParameterSpec
from nemesis.faults.kind import Kind
from nemesis.faults.steps import Slowdown

KIND = Kind(
    "hog",
    "process",
    "The process shares one core with busy loops.",
    "make {targets} share a core with {hogs} busy loops",
    {"hogs": ParameterSpec(2, 1, 16, about="busy loops on that core")},
    steps=Slowdown(),
)
