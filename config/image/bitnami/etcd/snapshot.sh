#!/bin/bash
# Saves a snapshot of a healthy member, and keeps ETCD_SNAPSHOT_HISTORY_LIMIT earlier ones.
set -euo pipefail
. "$(dirname "$0")/../libetcd.sh"
. "$(dirname "$0")/../etcd-env.sh"

dir=${ETCD_SNAPSHOTS_DIR:-/snapshots}
limit=${ETCD_SNAPSHOT_HISTORY_LIMIT:-1}
[[ $limit =~ ^[0-9]+$ ]] || fail "ETCD_SNAPSHOT_HISTORY_LIMIT must be a number"

# The chart's job knows only the StatefulSet and its Service, which has an address for each pod.
client_urls() {
    local own=${ETCD_ADVERTISE_CLIENT_URLS%%,*} scheme=http pods number
    if [ -z "${MY_STS_NAME:-}" ]; then
        echo "$own"
        return
    fi
    if [ -n "${ETCD_CERT_FILE:-}" ] || is_on ETCD_AUTO_TLS; then scheme=https; fi
    pods=$(getent ahosts "$ETCD_CLUSTER_DOMAIN" | grep -c STREAM)
    for ((number = 0; number <= pods; number++)); do
        echo "$scheme://$MY_STS_NAME-$number.$ETCD_CLUSTER_DOMAIN:${own##*:}"
    done
}

mkdir -p "$dir"
name=db-$(date -u +%F_%H-%M)
for url in $(client_urls); do
    if ctl_at "$url" endpoint health && ctl_at "$url" snapshot save "$dir/$name"; then
        earlier=()
        for file in "$dir"/db-????-??-??_??-??; do
            [ "$file" = "$dir/$name" ] || earlier=("$file" "${earlier[@]}")
        done
        exec rm -f -- "${earlier[@]:10#$limit}"
    fi
done
fail "no healthy member has supplied a snapshot"
