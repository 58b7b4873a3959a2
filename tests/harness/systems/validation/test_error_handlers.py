"""Only a client that catches errors is asked whether it does."""

import pytest

from harness.systems.system import System
from harness.systems.validation.error_handlers import may_swallow_errors

RETRY = "for node in nodes:\n    try: reply = get()\n    except OSError: reply = {}"


@pytest.mark.parametrize(
    ("body", "swallows"),
    [
        ("return get()", False),
        ("try: return get()\n  except OSError: raise Refused", False),
        ("try: return get()\n  except OSError: return []", True),
        ("try: put()\n  except OSError: pass", True),
        ("with contextlib.suppress(OSError): put()", True),
        (f"{RETRY}\n    if 'ok' in reply: return reply['ok']\n  raise TimeoutError", False),
        (f"{RETRY}\n    if 'ok' in reply: return reply['ok']", True),
        (f"{RETRY}\n    return reply.get('ok')\n  raise TimeoutError", True),
        ("for node in nodes:\n    try: return get()\n    except OSError: return []\n  raise TimeoutError", True),
    ],
)
def test_handler_that_does_not_raise_may_swallow(body, swallows):
    assert may_swallow_errors(System(), f"def call():\n  {body}") == swallows
