"""A user's fault or checker, as a plan stores it. ``harness/systems/loading/user_code.py`` makes and loads these."""

import msgspec


class UserCode(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """A copy of your own fault or checker. It is set for you, and has either `text` or `pickled`."""

    name: str
    """The name of the class or function."""
    file: str = ""
    """The file that defines it. The modules beside that file can be imported."""
    text: str = ""
    """A copy of that file."""
    pickled: str = ""
    """The object itself, if it was passed to the Python API."""
