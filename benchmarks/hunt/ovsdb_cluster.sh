# Functions for the scripts that need no harness: a replicated counter on three ovsdb-servers, a, b and c.
# Sourcing this file restarts the script in its own namespaces, so that its servers and files end with it.
if [ $$ != 1 ]; then
    exec unshare --map-root-user --net --pid --kill-child --mount-proc sh "$0"
fi
mount -t tmpfs scratch /mnt
cd /mnt
mkdir a b c
export OVS_RUNDIR=/mnt PATH="$PATH:/usr/sbin"

# serve NAME [LOG_LEVEL]
serve() {
    ovsdb-server "/mnt/$1/db" --detach --verbose=off --verbose="console:${2:-emer}" \
        --pidfile="$1.pid" --unixctl="$1.control" --remote="punix:$1.clients"
}

control() {
    server=$1
    shift
    ovs-appctl --target="/mnt/$server.control" "$@" >/dev/null
}

transact() {
    ovsdb-client transact --no-leader-only --timeout=30 "unix:$1.clients" "[\"test\", {\"table\": \"counter\", $2}]"
}

increment() {
    transact "$1" '"op": "mutate", "where": [], "mutations": [["value", "+=", 1]]' >/dev/null
}

value_at() {
    transact "$1" '"op": "select", "where": [], "columns": ["value"]' | tr -cd 0-9
}

# Server a becomes the leader, and the counter is 0.
start_cluster() {
    echo '{"name": "test", "tables": {"counter": {"columns": {"value": {"type": "integer"}}}}}' >schema
    ovsdb-tool create-cluster a/db schema unix:a.peers
    ovsdb-tool join-cluster b/db test unix:b.peers unix:a.peers
    ovsdb-tool join-cluster c/db test unix:c.peers unix:a.peers
    for server in a b c; do
        serve $server
        ovsdb-client wait --verbose=off --timeout=30 unix:$server.clients test connected
    done
    transact a '"op": "insert", "row": {}' >/dev/null
}
