"""How costs grow: ten times the work may take at most twelve times the processor time and memory.

``rows`` says what is measured, ``interfaces`` how it is started, and ``costs`` how a process tree is measured.
"""
