"""A Hypothesis strategy for arbitrary text."""

from hypothesis import strategies as st


def any_text(max_size=None, min_size=0):
    """The same strings as ``st.text()``: every character but the surrogates.

    To learn which those are, ``st.text()`` encodes all of Unicode, which takes several seconds in a fresh clone.
    """
    return st.text(st.characters(exclude_categories=["Cs"]), min_size=min_size, max_size=max_size)
