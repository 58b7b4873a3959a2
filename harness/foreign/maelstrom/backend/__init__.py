"""The backend for Maelstrom nodes: unprivileged processes whose messages all pass through one host process.

``backend`` implements the contract, ``host`` delivers the messages, and ``program`` is one node.
"""
