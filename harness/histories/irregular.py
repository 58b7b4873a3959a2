"""The exception with which a fast path hands a file over to the general reader."""


class Irregular(ValueError):
    """A fast path met a record that it cannot interpret. The file must be read again with ``Task.careful``."""
