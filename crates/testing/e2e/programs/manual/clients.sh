# shellcheck shell=bash
# A watcher and a lock holder that keep running through the procedures, like the applications of an operator.
PROBES=0

# Keeps the keys under probe/ in the file "cache". It lists them again only when the cluster tells it to.
watcher() {
    local revision
    while true; do
        until revision=$(newest_revision) && quoratectl get --prefix probe/ --keys-only --rev "$revision" >cache; do sleep 0.3; done
        # After any other error, such as that of a learner, the watch only resumes.
        until quoratectl watch --prefix probe/ --rev $((revision + 1)) >>cache 2>watcher.log || grep -q compacted watcher.log; do
            sleep 0.5
        done
    done
}

# Records each fencing token, and holds the lock until it is lost or the file "release" appears.
lock_holder() {
    while true; do
        quoratectl lock --ttl 5 job -- sh -c 'printenv ETCD_LOCK_FENCING_TOKEN >>tokens; until rm release; do sleep 0.5; done' ||
            sleep 1
    done
}

# Starts both with the URLs of all machines, or with CLIENT_ENDPOINTS, and with the certificate of root.
start_clients() {
    local client endpoints
    endpoints=$(urls "${!ADDRESSES[@]}")
    for client in watcher lock_holder; do
        (
            trap - ERR
            set +e
            ETCDCTL_ENDPOINTS=${CLIENT_ENDPOINTS:-$endpoints} ETCDCTL_USER='' ETCDCTL_CERT=$WORK/certs/root.pem \
                ETCDCTL_KEY=$WORK/certs/root.key $client
        ) >/dev/null 2>&1 &
    done
    check_clients
}

has_current_cache() {
    cat watcher.log
    diff <(quoratectl get --prefix probe/ --keys-only | grep . | sort) <(grep ^probe/ cache | sort -u) && grep -qx "probe/$PROBES" cache
}

has_new_token() { [ "$(wc -l <tokens)" -gt "$1" ] && [ ! -e release ]; }

# Fails unless the watcher has exactly the cluster's keys, and a new fencing token is higher than all earlier ones.
check_clients() {
    local count
    PROBES=$((PROBES + 1))
    put "probe/$PROBES" written
    await test -s tokens
    count=$(wc -l <tokens)
    touch release
    await has_current_cache
    await has_new_token "$count"
    sort -c -n -u tokens || die "a fencing token has not grown: $(xargs <tokens)"
    [ "$(tail -n 1 tokens)" -lt $((1 << 53)) ]
}
