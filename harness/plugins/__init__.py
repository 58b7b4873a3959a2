"""Plug-ins: everything that differs between the built-in Paxos and black-box systems, behind one interface."""
