"""What the diagnosis of a start-up reads from /proc."""

import os

from harness.backends.startup import written_elsewhere


def test_sibling_whose_name_extends_the_data_folder_is_outside_it(tmp_path):
    folder = tmp_path / "n1"
    folder.mkdir()
    with (folder / "log").open("w") as inside, (tmp_path / "n1.db").open("w") as outside:
        found = written_elsewhere([os.getpid()], folder)
    assert outside.name in found
    assert inside.name not in found
