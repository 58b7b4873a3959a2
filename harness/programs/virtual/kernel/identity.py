"""The simulated user and group ids of a process, and Linux's rules for changing them. See credentials(7)."""

import errno
from collections.abc import Collection
from typing import NamedTuple

UNCHANGED = 0xFFFFFFFF
"""The argument -1, with which a call leaves an id as it is."""


class Owner(NamedTuple):
    user: int
    group: int


class Ids(NamedTuple):
    """User ids, or group ids. Each method returns the ids after a system call, or raises OSError."""

    real: int = 0
    effective: int = 0
    saved: int = 0

    def after_setid(self, privileged: bool, new: int, *_: int) -> Ids:
        if new == UNCHANGED:
            raise OSError(errno.EINVAL, "invalid id")
        if privileged:
            return Ids(new, new, new)
        require_among(new, (self.real, self.saved))
        return self._replace(effective=new)

    def after_setreid(self, privileged: bool, real: int, effective: int, *_: int) -> Ids:
        if not privileged:
            require_among(real, (self.real, self.effective))
        changed = self.after_setresid(privileged, real, effective, UNCHANGED)
        if real != UNCHANGED or effective not in (UNCHANGED, self.real):
            return changed._replace(saved=changed.effective)
        return changed

    def after_setresid(self, privileged: bool, real: int, effective: int, saved: int, *_: int) -> Ids:
        if not privileged:
            for new in (real, effective, saved):
                require_among(new, self)
        return Ids(updated(self.real, real), updated(self.effective, effective), updated(self.saved, saved))


class Identity(NamedTuple):
    users: Ids = Ids()
    groups: Ids = Ids()
    supplementary: tuple[int, ...] = ()
    kept_capabilities: bool = False
    """The process has left root but raised its capabilities again, as setpriv does before it changes its groups."""

    @property
    def privileged(self) -> bool:
        return self.users.effective == 0 or self.kept_capabilities

    @property
    def owner(self) -> Owner:
        return Owner(self.users.effective, self.groups.effective)

    def after_exec(self) -> Identity:
        users = self.users._replace(saved=self.users.effective)
        groups = self.groups._replace(saved=self.groups.effective)
        return Identity(users, groups, self.supplementary)


def updated(old: int, new: int) -> int:
    return old if new == UNCHANGED else new


def require_among(new: int, allowed: Collection[int]) -> None:
    if new != UNCHANGED and new not in allowed:
        raise OSError(errno.EPERM, "operation not permitted")
