"""System settings that vary between runs. As in a plain tuple of choices, the first element is the default."""

import re
from collections.abc import Mapping
from typing import Self

from nemesis.draws import Draw, choice, stream

LOWEST_SHARE = 0.25
"""The share of plans that get the lowest value of a ``Between``, at which every step crosses the threshold."""


class OneOf(tuple[str, ...]):
    """A setting for which each generated plan picks one of the values: ``OneOf("usual", "tiny")``.

    A plan that stores no value, such as one that you write, gets the first."""

    def __new__(cls, *values: object) -> Self:
        if not values:
            raise ValueError("OneOf needs at least one value")
        return super().__new__(cls, map(str, values))

    def __getnewargs__(self) -> tuple[object, ...]:
        return tuple(self)

    def draw(self, draw: Draw) -> str:
        return choice(draw, self)


class Between(tuple[str, ...]):
    """A setting for which each generated plan picks a whole number: ``Between(10, 5000, default=100_000)``.

    A quarter of the plans get ``lowest``. In the others, each order of magnitude is equally likely. ``--set`` takes any
    whole number. A plan that stores no value gets ``default``, or else ``highest``."""

    lowest: int
    highest: int

    def __new__(cls, lowest: int, highest: int, default: int | None = None) -> Self:
        if default is None:
            default = highest
        numbers = (lowest, highest, default)
        if any(type(number) is not int for number in numbers) or not 0 <= lowest <= highest:
            raise ValueError(f"Between needs whole numbers with 0 <= lowest <= highest, not {lowest!r} and {highest!r}")
        self = super().__new__(cls, (str(default),))
        self.lowest = lowest
        self.highest = highest
        return self

    def __getnewargs__(self) -> tuple[object, ...]:
        return self.lowest, self.highest, int(self[0])

    def draw(self, draw: Draw) -> str:
        # Log-uniform. A logarithmic scale has no 0, so draw from a range that is shifted up by one.
        first = self.lowest + 1
        end = self.highest + 2  # exclusive
        shifted = int(first * (end / first) ** draw())
        if draw() < LOWEST_SHARE:
            return str(self.lowest)
        return str(min(shifted - 1, self.highest))


def drawn_settings(settings: Mapping[str, tuple[str, ...]], seed: int) -> dict[str, str]:
    """Choose the varying settings. Each has its own random stream, so that fixing one leaves the others unchanged."""
    varying = {name: values for name, values in settings.items() if isinstance(values, OneOf | Between)}
    return {name: values.draw(stream(f"{seed}/settings/{name}")) for name, values in varying.items()}


def allows(values: tuple[str, ...], value: str) -> bool:
    if isinstance(values, Between):
        return bool(re.fullmatch(r"-?[0-9]{1,19}", value))
    return value in values


def described(values: tuple[str, ...]) -> str:
    if isinstance(values, Between):
        return f"{values.lowest}..{values.highest}(varies)"
    choices = "|".join(values)
    return f"{choices}(varies)" if isinstance(values, OneOf) else choices
