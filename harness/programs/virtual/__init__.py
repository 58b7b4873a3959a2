"""The backend `virtual`: unmodified Linux programs in virtual time, deterministically.

One thread of the whole cluster runs at a time, until it makes a system call that would wait. A seeded choice picks the
next thread. When all threads wait, time jumps to the next timer. docs/internals/virtual-design.md describes the design.

The modules in this folder run in the harness's process:

    backend.py      implements the backend contract, with process_faults.py, device_faults.py and traced_clients.py
    launcher.py     keeps a long-lived process that forks one tracer for each run
    remote.py       the tracer's methods that the harness may call
    messages.py     what the two processes send each other, with questions.py and crash_images.py
    code_sites.py   chooses the source lines that get breakpoints
    preparer.py     initialises a trusted node's disk once, in a tracer of its own
    python_compiler.py  compiles the modules that Python programs import
    stacks/         reads the stacks of stopped threads

These packages run in the tracer's process. Each imports only those below it:

    tracer/         the main loop: starts programs, runs their threads, applies faults
    observing/      records a replay for `torture explain`
    prepared/       copies prepared disks in and out; the harness uses its cache
    requests/       follows an application's requests to other services
    runtimes/       patches for Go, Java and CPython
    calls/          one module for each family of system calls
    network/ disk/  the simulated devices
    kernel/         machines, processes, threads, descriptors and time
"""
