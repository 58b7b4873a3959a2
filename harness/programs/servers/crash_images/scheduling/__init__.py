"""How a campaign tests crash images.

Runs report new situations (``source``). The ``backlog`` keeps them and chooses the next tests, and workers do them
(``job``). Images travel as bytes, so a worker may be on any machine.
"""
