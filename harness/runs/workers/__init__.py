"""Worker processes, on this machine or on a Dask cluster. They know nothing of plans or campaigns.

pool.py            what the other packages use: executors, and single calls in a new worker
local_executor.py  forked workers (worker.py) on this machine
dask_cluster.py    workers on other machines; transfer.py packs what they send back
own_process.py     a main thread for a worker that has none
deadline.py        one deadline for all waits for workers
time_limit.py      ends a computation that loops forever
interrupt.py       Ctrl-C and the other signals that end a command; dropped_interrupts.py lets none get lost
"""
