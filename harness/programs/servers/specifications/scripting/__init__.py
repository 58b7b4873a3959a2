"""Shrinks the operations of a specification: replaces the generated load with a script (``nemesis/plan/client_script.py``).

``transcript.py`` reads the calls of a failed run, and ``origins.py`` finds the arguments that the server has chosen. A
``draft.py`` selects some calls and faults, and places them on a new ``timeline.py``. ``reducer.py`` searches for the
smallest draft that still fails, beginning with ``guesses.py``, and ``steps.py`` puts its run into words.
"""
