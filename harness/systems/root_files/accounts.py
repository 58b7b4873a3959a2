"""The users and groups of an image."""

from pathlib import Path
from typing import NamedTuple

from harness.systems.root_files.paths import resolve_in


class Account(NamedTuple):
    user: int
    group: int
    home: str


class _Entry(NamedTuple):
    """A line of /etc/passwd. The first three fields are those of /etc/group too."""

    name: str
    password: str = ""
    id: str = ""
    group: str = ""
    comment: str = ""
    home: str = ""


def find_account(root: Path, account: str) -> Account:
    """Look up ``USER`` or ``USER:GROUP``, as names or numbers, in the file system at ``root``. Raises LookupError."""
    user_name, _, group_name = account.partition(":")
    user = _entry(root, "passwd", user_name)
    group = _entry(root, "group", group_name).id if group_name else user.group
    if not (user.id.isdecimal() and group.isdecimal()):
        raise LookupError(f"its /etc/passwd and /etc/group do not list the user {account!r}")
    return Account(int(user.id), int(group), user.home or "/")


def _entry(root: Path, table: str, key: str) -> _Entry:
    """Numeric ids and root get a default entry if they are not listed."""
    try:
        file = resolve_in(root, f"/etc/{table}")
        lines = file.read_text(errors="replace").splitlines() if file.is_file() else []
    except OSError:
        lines = []
    for line in lines:
        entry = _Entry(*line.split(":")[: len(_Entry._fields)])
        if key and key in (entry.name, entry.id):
            return entry
    return _Entry(key, id="0" if key == "root" else key, group="0")
