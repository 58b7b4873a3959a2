"""A long error keeps its reason, wherever it is shortened."""

import pytest

from harness.failures.explaining.quoting import log_text
from harness.failures.findings.error_lines import error_at
from harness.programs.clients.caller import describe_exception
from harness.text.abridging import shortened
from reports.wording import printed
from tests.harness.failures.findings.test_real_crashes import checked

REASON = "no space left on device"
ERROR = f"ERROR {'cannot restore the snapshot of the group: ' * 15}{REASON}"


@pytest.mark.parametrize(
    "shorten",
    [
        lambda text: checked(text, 1)[0].sentence,
        lambda text: error_at([text], 0).message,
        lambda text: describe_exception(OSError(text)),
        lambda text: printed(text, 220),
        log_text,
    ],
    ids=["crash", "warning", "client", "terminal", "explanation"],
)
def test_long_error_keeps_its_start_and_its_reason(shorten):
    short = shorten(ERROR)
    assert "cannot restore" in short and REASON in short
    assert len(short) < len(ERROR) - 100


def test_reason_on_the_next_line_is_kept():
    assert describe_exception(OSError(f"RPC terminated with:\n\tdetails = {REASON}")).endswith(REASON)
    assert describe_exception(OSError("refused\nat line 3")) == "OSError: refused"


@pytest.mark.parametrize(
    ("text", "ellipsis_counts", "expected"),
    [("abcd", False, "abcd"), ("abcde", False, "abcd…"), ("abcd", True, "abcd"), ("abcde", True, "abc…")],
)
def test_only_a_text_over_the_limit_loses_its_end(text: str, ellipsis_counts: bool, expected: str) -> None:
    assert shortened(text, 4, ellipsis_counts=ellipsis_counts) == expected
