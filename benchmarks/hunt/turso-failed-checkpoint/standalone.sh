#!/bin/sh
# standalone.sh [turso | sqlite3]: fails the first sync of the database file, which a checkpoint makes. Needs strace.
set -eu
directory=$(mktemp -d)
trap 'rm -r "$directory"' EXIT
cd "$directory"
open="import os, ${1:-turso} as engine
db = engine.connect('store', isolation_level=None)
def run(statement):
    try:
        return db.execute(statement).fetchall()
    except engine.Error as error:
        return error
"

python3 -c "$open
run('PRAGMA journal_mode = WAL')
run('CREATE TABLE early (n)')
run('CREATE TABLE late (n)')
run('PRAGMA wal_checkpoint(TRUNCATE)')"
cp store last-synced

strace -f -o syncs -P "$PWD/store" -e trace=fsync,fdatasync -e inject=fsync,fdatasync:error=EIO:when=1 python3 -u -c "$open
run('INSERT INTO early VALUES (1)')
print('committed:', run('SELECT * FROM early'))
print('checkpoint:', run('PRAGMA wal_checkpoint(TRUNCATE)'))
run('INSERT INTO late VALUES (2)')
os._exit(0)"

if grep -q '= 0$' syncs; then
    echo "the database file was synced again"
    exit
fi
# No sync of this file has succeeded since the copy, so a power cut may leave just that.
cp last-synced store
python3 -c "$open
print('after the power cut:', run('SELECT * FROM early'))"
