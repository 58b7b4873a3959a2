"""Only a client that catches errors is asked whether it does."""

import pytest

from harness.systems.system import System
from harness.systems.validation.error_handlers import may_swallow_errors


@pytest.mark.parametrize(
    ("body", "swallows"),
    [
        ("return get()", False),
        ("try: return get()\n  except OSError: raise Refused", False),
        ("try: return get()\n  except OSError: return []", True),
        ("try: put()\n  except OSError: pass", True),
        ("with contextlib.suppress(OSError): put()", True),
    ],
)
def test_handler_that_does_not_raise_may_swallow(body, swallows):
    assert may_swallow_errors(System(), f"def call():\n  {body}") == swallows
