"""An error while writing names its cause."""

import shutil

import pytest

from harness.errors import UserError, writing_to


def test_failed_copy_of_a_directory_names_the_cause(tmp_path):
    (tmp_path / "run").mkdir()
    (tmp_path / "run/plan.json").symlink_to("missing")
    with pytest.raises(UserError, match=r"to copy: .*No such file or directory.*--store"), writing_to("copy"):
        shutil.copytree(tmp_path / "run", tmp_path / "copy")
