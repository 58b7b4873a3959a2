"""``python -m paxos_impl``: runs one node on a TCP address."""

import sys

from paxos_impl.process.tcp.command_line import main

if __name__ == "__main__":
    sys.exit(main())
