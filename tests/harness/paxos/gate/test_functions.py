"""Which functions a change obliges the gate to enter."""

import pytest

from harness.paxos.gate.sources import scope_of

PATH = "paxos_impl/box.py"
MODULE = '''
LIMIT = 1

class Box:
    @overload
    def get(self, key: str): ...

    def get(self, key):
        """The value."""
        def find():
            return LIMIT
        self.reads += 1
        return find()

    def abstract(self):
        raise NotImplementedError
'''


@pytest.mark.parametrize(
    ("old", "new", "entries"),
    [
        ("The value.", "Its value.", []),
        ("LIMIT = 1", "LIMIT = 2", []),
        ("key: str", "key: bytes", []),
        ("abstract(self)", "abstract(self, size)", []),
        ("get(self, key):", "get(self, key=None):", [("Box.get", 10)]),
        ("        self.reads += 1\n", "", [("Box.get", 10)]),
        ("return LIMIT", "return -LIMIT", [("Box.get", 10), ("Box.get.find", 11)]),
        ("raise NotImplementedError", "return 1", [("Box.abstract", 16)]),
        ("class Box:", "class Box", []),
    ],
)
def test_first_statement_of_each_edited_function_gets_a_probe(old, new, entries, tmp_path):
    (tmp_path / PATH).parent.mkdir()
    (tmp_path / PATH).write_text(MODULE.replace(old, new))
    scope = scope_of({PATH: MODULE}, tmp_path)
    assert [(scope.lines[index].function, scope.lines[index].number) for index in scope.entries] == entries
