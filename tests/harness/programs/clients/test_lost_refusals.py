"""An error that stems from a lost connection is never a follower's answer, whatever its class and its text."""

import errno

import pytest

from harness.programs.clients.follower_errors import FollowerErrors, declines
from harness.systems.system import Refused


@pytest.mark.parametrize("link", ["__cause__", "__context__"])
@pytest.mark.parametrize(
    "loss", [ConnectionRefusedError(), TimeoutError(), EOFError(), OSError(errno.EHOSTUNREACH, "")], ids=repr
)
@pytest.mark.parametrize("text", ["not the leader", "kaputt"])
@pytest.mark.parametrize("kind", [Refused, RuntimeError, OSError])
def test_only_an_answer_shows_a_follower(kind, text, loss, link):
    answer, wrapped_loss = kind(text), kind(text)
    setattr(wrapped_loss, link, loss)
    errors = FollowerErrors()
    errors.learn(1, "write", answer)
    errors.learn(2, "write", wrapped_loss)
    assert errors.recognizes(answer)
    assert not errors.recognizes(wrapped_loss)
    assert not declines(wrapped_loss)
