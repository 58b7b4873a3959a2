"""What the tracer changes in language runtimes. It patches memory, and never a program's files.

go_runtime.py  Go: makes busy loops yield, with the machine code of go_patches.py
               go_idle_threads.py saves wake-ups of idle threads
java_agent.py  Java: adds a probe to each source line
cpython.py     CPython, in the clients only: lets its sockets use the shortcuts
shortcuts.py   socket calls that need no round trip to the tracer, for Go and CPython
record.py      the version of each program's runtime, and which patches applied
"""
