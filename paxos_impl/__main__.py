"""``python -m paxos_impl``: runs one node on a TCP address."""

import os
import sys

lazy from paxos_impl.library.tcp.command_line import main

if __name__ == "__main__":
    if "PYTHONHASHSEED" not in os.environ:  # one seed gives a set the same order on every node and after a restart
        os.execve(sys.executable, sys.orig_argv, os.environ | {"PYTHONHASHSEED": "0"})
    sys.exit(main())
