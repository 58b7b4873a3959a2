"""One node with Kuzu or LevelDB. Choose the release with ``--set store=NAME-VERSION``."""

import sys
from pathlib import Path
from typing import ClassVar

from benchmarks.stores.system import INSTALLED, PORT, SERVER, Store
from harness.errors import UserError

HERE = Path(__file__).resolve().parent


class BlindStore(Store):
    settings: ClassVar = {"store": ("kuzu-0.11.3", "kuzu-0.11.1", "kuzu-0.8.2", "leveldb-1.23", "leveldb-1.14")}
    log_events: ClassVar = {"needs_restart": "(write|delete) failed: IO error"}  # LevelDB then stays read-only

    def command(self, node, cluster):
        release = self.setting("store")
        if not (INSTALLED / release).is_dir():
            raise UserError(f"{release} is missing; run: {HERE / 'install'}")
        engine, _, _ = release.partition("-")
        return [sys.executable, "-S", "-P", str(SERVER), engine, str(PORT)]  # -P hides the server's own engines.py

    def environment(self, node, cluster):
        folder = INSTALLED / self.setting("store")
        return {"PYTHONPATH": f"{HERE}:{folder}", "LD_LIBRARY_PATH": str(folder / "lib")}
