"""The tracer process: it starts the programs, runs their threads one at a time, and applies faults.

main.py            the launcher's loop, and the tracer's main function
simulation.py      the methods that the harness calls: nodes, faults (faults.py), clients
thread_runner.py   runs a thread from one system call to the next
supervisor.py      follows fork, exec, signals and exit; fatal_signals.py tells which signals were crashes
request_fate.py    tells a client whether its connection broke
processor_limit.py ends a run that costs too much
sandbox.py         namespaces and mounts
programs.py        starts a node's program; client_starter.py starts clients, and node_exec.py commands of hooks
tracee_setup.py    what each of those processes does to become traced
instructions.py    emulates rdtsc and cpuid
breakpoints.py     breakpoints on source lines
spinning.py        recognizes spin locks
watchdog.py        notices endless loops, which loop_place.py locates; busy_loops.py notices costly polling
call_printer.py    `--trace`; debugging.py is `--stop-at`
"""
