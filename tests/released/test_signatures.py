import pytest

from tests.released.signatures import accepts_old_calls


@pytest.mark.parametrize(
    ("now", "accepted"),
    [
        (lambda a, b=0, *, c=0: 0, True),
        (lambda a, b=0, new=0, c=0: 0, True),
        (lambda a, new=0, b=0, *, c=0: 0, False),
        (lambda a, renamed=0, *, c=0: 0, False),
        (lambda a, b, *, c=0: 0, False),
        (lambda a, b=0, *, c=0, new: 0, False),
        (lambda a, b=0: 0, False),
    ],
)
def test_signature_check_rejects_breaking_changes(now, accepted: bool) -> None:
    assert accepts_old_calls(now, "(a,b=,*,c=)") == accepted
