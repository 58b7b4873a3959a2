#!/bin/sh
# Kills a process while it opens a store, and then opens the store twice. Needs strace.
set -u
directory=$(mktemp -d)
trap 'rm -r "$directory"' EXIT
cd "$directory" || exit
open="from rocksdict import Options, Rdict; db = Rdict('store', Options())"

python3 -c "$open; db['key'] = 'value'; db.close()"
strace -o /dev/null -P "$PWD/store/rocksdict-config.json" -e inject=write:signal=KILL python3 -c "$open" 2>/dev/null
for attempt in first second; do
    echo "$attempt open: $(python3 -c "$open; print(db['key'])" 2>&1 | tail -n 1)"
done
