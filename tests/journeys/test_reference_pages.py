"""The generator of the manual's reference pages needs nothing from the checkout but ``docs/``."""

import shutil

import pytest

from tests.journeys.installation import ROOT


@pytest.mark.slow
def test_missing_page_is_written_again(user):
    shutil.copytree(ROOT / "docs", user.folder / "docs")
    page = user.folder / "docs/internals/real-bugs.md"
    page.unlink()
    user.run("python -m harness.documents")
    assert page.is_file()
