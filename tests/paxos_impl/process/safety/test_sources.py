"""An edit to any file that a class imports from its project changes the digest of its code."""

import sys

import pytest

from paxos_impl.process.safety.code import Code
from paxos_impl.process.tcp.machine_loader import load_machine

MACHINE = "from paxos_impl import StateMachine\nclass Bank(StateMachine):\n    def _fee(self):\n        {}\n"
FILES = ("fees.py", "rates.py", "unused.py", "shop/__init__.py", "shop/taxes.py", "space/tolls.py")


@pytest.mark.parametrize(
    ("place", "statement", "used"),
    [
        ("", "import json", []),
        ("", "from fees import FEE", ["fees.py", "rates.py"]),
        ("", "import shop.taxes", ["shop/__init__.py", "shop/taxes.py"]),
        ("", "from space import tolls", ["space/tolls.py"]),
        ("shop", "from . import taxes", ["shop/taxes.py"]),
        ("shop", "import rates", ["fees.py", "rates.py"]),
        ("space", "from space.tolls import TOLL", ["space/tolls.py"]),
    ],
)
def test_digest_covers_exactly_the_imported_files(tmp_path, monkeypatch, place, statement, used):
    monkeypatch.setattr(sys, "path", list(sys.path))
    for name in FILES:
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text({"fees.py": "import rates", "rates.py": "import fees"}.get(name, ""))
    (tmp_path / place / "bank.py").write_text(MACHINE.format(statement))
    machine = load_machine(f"{tmp_path / place}/bank.py:Bank")()
    noticed = []
    for name in FILES:
        before = Code.of(machine)
        (tmp_path / name).write_text((tmp_path / name).read_text() + "\n# edited")
        if not Code.of(machine).has_digest(before.digest):
            noticed.append(name)
    del sys.modules[type(machine).__module__]
    assert noticed == used
