"""The headless Chromium that the tests share."""

import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from benchmarks.chromium import Browser


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    """Closed after each module, because Chromium's processes come and go, and other tests count child processes."""
    program = shutil.which("chromium")
    if program is None:
        pytest.skip("needs chromium: install the Debian package `chromium`")
    with tempfile.TemporaryDirectory(prefix="chromium-", ignore_cleanup_errors=True) as profile:
        started = Browser(program, Path(profile))
        try:
            yield started
        finally:
            started.close()
