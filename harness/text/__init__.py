"""How every layer writes lists and times, reads terminal codes, and masks what varies in a message.

This package depends on nothing else.
"""
