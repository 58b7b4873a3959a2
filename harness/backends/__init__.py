"""What all backends share. A backend decides where nodes run, and how a fault is applied to them.

``contract.py`` is their interface, and ``registry.py`` lists them. Each lives with the systems that it runs:
``paxos/backends/``, ``programs/boxes/``, ``programs/virtual/`` and ``foreign/maelstrom/backend/``.
"""
