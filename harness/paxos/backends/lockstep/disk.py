"""Keeps the simulator's disk model and a lockstep process's real files equal.

The model is fed with the changes that the process really made. Faults change the model, and are written through to the
files. Before each recovery, the two must match byte for byte.
"""

from collections.abc import Callable
from pathlib import Path

from harness.errors import HarnessFault
from harness.paxos.backends.lockstep.messages import FileChange
from harness.paxos.backends.simulated.disk import SimulatedDisk


class LockstepDisk(SimulatedDisk):
    """The disk model, and the directory that it mirrors."""

    def __init__(self, directory: Path) -> None:
        super().__init__()
        self.directory = directory

    def apply(self, change: FileChange) -> None:
        match change.what:
            case "create":
                self.create(change.name)
            case "append":
                self.append(change.name, change.data)
            case "append_half":  # what fitted on a full disk
                self.files[change.name].data += change.data
            case "truncate":
                self.truncate(change.name, change.size)
            case "rename":
                self.rename(change.name, change.other)
            case "remove":
                self.remove(change.name)
            case "sync":
                self.sync(change.name)
            case "sync_directory":
                self.sync_directory()

    def initialise(self) -> None:
        super().initialise()
        self.directory.mkdir(parents=True, exist_ok=True)
        self.write_through()

    def end_sync(self) -> None:
        try:
            super().end_sync()
        except OSError:
            self.write_through()
            raise

    def power_cut(self, mode: str, draw: Callable[[], float]) -> dict[str, int]:
        counts = super().power_cut(mode, draw)
        self.write_through()
        return counts

    def wipe(self) -> dict[str, int]:
        lost = super().wipe()
        self.write_through()
        return lost

    def corrupt(self, draw: Callable[[], float], newest: bool = False) -> dict[str, int | str]:
        what = super().corrupt(draw, newest)
        self.write_through()
        return what

    def write_through(self) -> None:
        """Make the real files match the model."""
        if not self.directory.exists():
            return
        for path in self.directory.iterdir():
            if path.name not in self.files:
                path.unlink()
        for name, file in self.files.items():
            (self.directory / name).write_bytes(bytes(file.data))

    def compare(self) -> None:
        """Raises HarnessFault if model and files differ: then lockstep would prove nothing."""
        paths = self.directory.iterdir() if self.directory.exists() else ()
        real = {path.name: path.read_bytes() for path in paths}
        model = {name: bytes(file.data) for name, file in self.files.items()}
        if real != model:
            names = sorted(name for name in {*real, *model} if real.get(name) != model.get(name))
            raise HarnessFault(f"{self.directory}: {', '.join(names)} differ from the disk's model")
