"""Signal names, as in an image's ``StopSignal``."""

import re
import signal

_REAL_TIME = re.compile(r"(SIGRTMIN|SIGRTMAX)([+-][0-9]{1,2})")


def signal_number(text: str) -> int:
    """Parse ``SIGINT``, ``int``, ``2`` or ``SIGRTMIN+3``. Raises LookupError."""
    word = text.strip().upper().removeprefix("SIG")
    real_time = _REAL_TIME.fullmatch(f"SIG{word}")
    if real_time:
        number = signal.Signals[real_time[1]] + int(real_time[2])
    elif word.isdecimal() and len(word) <= 2:
        number = int(word)
    else:
        number = int(signal.Signals.__members__.get(f"SIG{word}", 0))
    if number not in signal.valid_signals():
        raise LookupError(f'its stop signal {text!r} is unknown; choose one with Image(…, stop_signal="SIGTERM")')
    return number


def signal_name(number: int) -> str:
    if signal.SIGRTMIN < number < signal.SIGRTMAX:
        return f"SIGRTMIN+{number - signal.SIGRTMIN}"
    return signal.Signals(number).name
