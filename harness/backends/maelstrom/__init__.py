"""The backend for Maelstrom nodes: ordinary processes whose messages all pass through one host process. It needs no
privileges.

``backend`` implements the contract, ``host`` delivers the messages, and ``program`` is one node.
"""
