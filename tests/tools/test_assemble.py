"""The stored machine code matches its source. If not, run ``python -m tools.assemble``."""

import platform
import shutil
import sys

import pytest

if (sys.platform, platform.machine()) != ("linux", "x86_64") or not (shutil.which("as") and shutil.which("ld")):
    pytest.skip("needs binutils for x86-64", allow_module_level=True)

from harness.programs.virtual.kernel import injected_code
from harness.programs.virtual.runtimes import java_agent
from tools.assemble import build_injected_code, build_java_agent, code_of


def test_injected_code_matches_its_source():
    assert injected_code.ASSEMBLED.read_text() == build_injected_code()


def test_java_agent_matches_its_source():
    assert code_of(java_agent.LIBRARY.read_bytes()) == code_of(build_java_agent())
