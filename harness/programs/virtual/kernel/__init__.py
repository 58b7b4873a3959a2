"""The objects of the simulated kernel, on which the other packages of the tracer build.

machine.py         one node: its processes, clock, disk and network
holds.py           pauses and other faults that keep its threads from running
usage.py           counts its system calls and processor time
file_metadata.py   the file times, owners and numbers that its programs see
tracee.py          processes and threads under ptrace; thread_state.py reads their registers
scheduler.py       virtual time, timers, and the choice of the next thread
waiting.py         how a system call blocks
clock.py           clocks that are read without a system call, by injected_code.py
descriptors.py     what a file descriptor refers to; streams.py, emulated.py and epoll.py are the kinds that block
seccomp.py         the filter that decides which system calls reach the tracer
call_log.py        the log of system calls, whose hash (the digest) identifies a run
visible_ids.py     user and group ids as a program sees them; identity.py simulates them in images
interfaces.py      what this package asks of those above it
x86_64.py          system call numbers and registers
"""
