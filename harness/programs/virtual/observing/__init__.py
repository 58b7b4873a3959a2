"""Observes a replay for `torture explain`. It only reads, so the run and its digest stay the same.

A search has no observer: ``Machine.observer`` is None then.

    log.py         numbers and stores the observations (``harness/record/observations.py``)
    observer.py    one machine's messages, starts and failed calls
    decryption.py  the content of its TLS connections, if it logs their keys
    receipts.py    its pipes, and which of its processes reads each message
    files.py       its file operations, and what a power cut undoes
    copies.py      the copies of the followed values on its disk
    values.py      finds those values in bytes
    pending.py     what it waits for at a given moment
    stops.py       lets the harness take stacks at chosen observations
"""
