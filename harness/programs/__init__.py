"""Tests any Linux program, which a system file describes.

* ``boxes/`` runs it in real time, and ``virtual/`` in virtual time.
* ``clients/`` gives it a load, ``black_box.py`` starts and ends its run, and ``checks/`` checks the record.
* ``consensus/`` adds the search and the checks for a program that prints its log, such as your own Paxos.
* ``servers/`` has the optional features for a program with clients.
"""
