"""Reads Compose files as ``docker compose config`` does, except that variables stay unexpanded.

That exception keeps their values out of system files. It also rules out python-dotenv, whose syntax differs from
Compose's, and ``docker compose`` itself, which need not be installed.
"""
