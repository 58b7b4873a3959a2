"""Makes words agree with a number."""


def plural(number: float | None, one: str, several: str = "") -> str:
    """The words that go with ``number``. ``several`` is needed unless it is ``one`` with an "s"."""
    return one if number == 1 else several or f"{one}s"


def count(number: float | None, noun: str = "", several: str = "") -> str:
    """``1 operation``, ``1,024 operations``, or only the number if there is no noun. An unknown number is a dash."""
    text = "—" if number is None else f"{number:,.0f}"
    return f"{text} {plural(number, noun, several)}" if noun else text
