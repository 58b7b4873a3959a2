"""`torture bisect`: names the commit that introduced a finding or a slowdown.

``search`` chooses the commits to test, and knows only a ``Question``: ``finding`` or ``slowdown``. A question gets its runs
from a ``Subject``, which builds and runs one kind of system, and keeps them in a ``journal``.
"""
