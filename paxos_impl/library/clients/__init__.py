"""The clients of the library. ``blocking`` and ``asynchronous`` both borrow a ``channel`` from a ``pool``."""
