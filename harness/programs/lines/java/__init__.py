"""The source lines of JVM programs. A JVM has no fixed code to set breakpoints in, so each line gets a *probe*: a call.

class_file.py  reads and writes class files
bytecode.py    inserts code into a method, and moves everything that refers to its offsets
probes.py      puts the probes into a class
libraries.py   the line table and the probed classes of a jar or a directory
"""
