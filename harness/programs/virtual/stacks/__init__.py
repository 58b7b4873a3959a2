"""Reads the stacks of threads that the tracer has stopped. This runs in the harness's process, and only reads.

reader.py     chooses the method for each process, and notes what went wrong
loops.py      names the place of a busy or an endless loop
stack.py      a stack, and which of its frames are the system's own
process.py    the memory and the files of a stopped process
tools.py      finds and runs the external tools
go.py         goroutines, with Go's own table
native.py     C, C++ and Rust, with eu-stack and addr2line; core_file.py writes its input
python.py     Python, with py-spy
jvm.py        parses a JVM's thread dump (``../observing/stops.py`` asks for it)
"""
