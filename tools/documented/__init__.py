"""Lists what the user's pages of a release document, so that a test can show that it still works.

    python -m tools.documented COMMIT

``offered.py`` says what the code offers. The list holds the part of that which the pages name, and their examples.
"""
