#!/bin/sh
# Kills a new etcd once its log has its final name, and starts it again. Needs strace, and the ports 2379 and 2380.
set -u
directory=$(mktemp -d)
trap 'rm -r "$directory"' EXIT
cd "$directory" || exit

start() {
  timeout -s KILL 15 etcd --data-dir "$1" >log 2>&1
  if grep -q 'ready to serve client requests' log; then echo "$1: serves"; else echo "$1: does not serve"; fi
}

start undisturbed 2>/dev/null
(strace -f -o /dev/null -P "$PWD/killed/member/wal/0000000000000000-0000000000000000.wal" \
  -e inject=write:signal=KILL etcd --data-dir killed; true) 2>/dev/null
start killed 2>/dev/null
grep -o 'peers: \[[^]]*\], term: [0-9]*' log
