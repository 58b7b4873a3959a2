"""An error in a user's file names its line, and leaves no module behind."""

import sys

import pytest

from paxos_impl.source_modules import line_of, run_as_module


@pytest.mark.parametrize(
    ("source", "line"),
    [
        pytest.param("x = 1\nx = = 2\n", 2, id="syntax"),
        pytest.param("def divide():\n    return 1 / 0\n\ndivide()\n", 2, id="in a function"),
        pytest.param("import json\n\njson.loads('{')\n", 3, id="in a library"),
    ],
)
def test_error_names_the_innermost_line_of_the_file(source, line):
    with pytest.raises((SyntaxError, ZeroDivisionError, ValueError)) as raised:
        run_as_module("users_file", source, "mine.py")
    assert line_of(raised.value, "mine.py") == f", line {line}"
    assert line_of(raised.value, "other.py") == ""
    assert "users_file" not in sys.modules
