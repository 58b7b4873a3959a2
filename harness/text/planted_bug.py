"""A result with a planted bug must not be mistaken for one of the real code."""


def with_planted_bug(sentence: str, mutant: str | None) -> str:
    return f"With the planted bug {mutant}: {sentence}" if mutant else sentence
