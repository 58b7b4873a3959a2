"""Scores the search on fixed bugs, each a pair of published releases. To add one, add it to ``bugs/``.

``catalogue`` lists them, ``install`` fetches a release, ``side`` runs a campaign on it, and ``scoring`` says which bugs
that campaign has found. ``benchmark`` does so for each release, and ``tables`` shows the scores.
"""
