"""The simulated network.

links.py           addresses, ports, latency and link faults
tcp.py             TCP sockets; the tcp_*.py files are their parts
udp.py             UDP sockets
multicast.py       multicast groups and broadcast addresses
localhost.py       one localhost for all machines
socket_options.py  setsockopt and getsockopt
socket_tables.py   /proc/net/tcp and the like
"""
