"""A mistake that breaks a program on Linux must break it in one process too."""

import _thread

import pytest

from harness.programs.in_process.stand_ins import locks


@pytest.mark.parametrize(("real", "stand_in"), [(_thread.LockType, locks.Lock), (_thread.RLock, locks.RLock)])
def test_release_takes_no_argument(real, stand_in):
    """As in ``future.add_done_callback(lock.release)``, which never releases the lock."""
    for lock in (real(), stand_in()):
        with pytest.raises(TypeError):
            lock.release("future")
