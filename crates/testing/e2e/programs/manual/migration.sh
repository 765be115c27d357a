# shellcheck shell=bash
# A cluster of etcd, and the steps that the page describes in words.
CLUSTER=m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,m3=http://10.0.0.3:2380
declare -A PIDS=()

# start NUMBER COMMAND …
start() {
    local url=http://10.0.0.$1
    "${@:2}" --name "m$1" --initial-cluster "$CLUSTER" --listen-peer-urls "$url:2380" \
        --initial-advertise-peer-urls "$url:2380" --listen-client-urls "$url:2379" --advertise-client-urls "$url:2379" \
        >>members.log 2>&1 &
    PIDS[$1]=$!
}

stop() {
    local n
    for n in "$@"; do
        kill "${PIDS[$n]}"
        wait "${PIDS[$n]}" || true
    done
}

healthy() {
    local n
    for n in "$@"; do eventually etcdctl --endpoints "http://10.0.0.$n:2379" endpoint health >/dev/null; done
}

# Ends the old cluster, and starts one from the restored directories.
move() {
    local n
    stop 1 2 3
    for n in 2 3; do
        quorateutl snapshot restore backup.db --name "m$n" --data-dir "lib/quorate/m$n" --initial-cluster "$CLUSTER" \
            --initial-cluster-token moved --initial-advertise-peer-urls "http://10.0.0.$n:2380"
    done
    for n in 1 2 3; do start $n quorate --data-dir "lib/quorate/m$n"; done
    healthy 1 2 3
}

mkdir lib
start 1 etcd --data-dir lib/etcd
start 2 etcd --data-dir lib/etcd2
start 3 etcd --data-dir lib/etcd3
healthy 1 2 3
etcdctl --endpoints http://10.0.0.1:2379 put greeting hello
