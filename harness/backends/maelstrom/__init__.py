"""Where Maelstrom nodes run: ordinary processes whose messages all pass one process of ours. It needs no rights and no boxes.

``world`` stands behind the nemesis's port, ``host`` carries the messages, ``program`` is a node.
"""
