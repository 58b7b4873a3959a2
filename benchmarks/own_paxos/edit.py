"""Replaces one piece of text in a copy of a program."""

from pathlib import Path
from typing import NamedTuple


class Edit(NamedTuple):
    file: str
    old: str
    new: str
    """It may contain `{amount}`."""

    def apply(self, folder: Path, amount: float = 0) -> None:
        path = folder / self.file
        text = path.read_text()
        if text.count(self.old) != 1:
            raise ValueError(f"{self.file} no longer has exactly one {self.old!r}; update the edit")
        path.write_text(text.replace(self.old, self.new.replace("{amount}", str(amount))))
