"""Read histories that other tools recorded (JSON, CSV, Jepsen's EDN and logs), and export the histories of runs.

``files.check_file`` is the entry point. A history passes through these steps:

1. ``source`` unpacks and decodes the file.
2. The reader of its format (``registry``) yields *events*, that is, invocations and completions. Standard JSON and EDN
   events take a fast path. Files with other fields take the *general reader*, ``records``, which infers their meaning.
3. ``pairing`` joins the events into operations, and ``reader`` sorts them first if their order is in doubt.
"""
