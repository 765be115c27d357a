# Removes the members whose pods a scale-down is about to delete, one at a time, the highest number first. Runs before
# the StatefulSet changes: all members still run, so each removal has a quorum, and so has what remains.
set -euo pipefail

# Succeeds if the cluster's DNS works and knows no pod of this release: then there is nothing to scale down.
nothing_installed() {
    getent hosts "kubernetes.default.svc.$CLUSTER_DOMAIN" >/dev/null && ! getent hosts "$PEER_DOMAIN" >/dev/null
}

# Prints "pod-number ID" of the member to remove next.
next_leaving() {
    awk -F', ' -v set="$SET_NAME-" -v domain=".$PEER_DOMAIN:" -v replicas="$REPLICAS" '
        {
            host = $4
            sub(/^https?:\/\//, "", host)
            at = index(host, domain)
            number = substr(host, length(set) + 1, at - length(set) - 1)
            if (at && index(host, set) == 1 && number ~ /^[0-9]+$/ && number + 0 >= replicas) print number, $1
        }' <<<"$members" | sort -rn | head -n 1
}

# This Job runs before the upgrade that creates a Secret. Without it, the members still run without TLS or a password.
if [ -n "${ETCDCTL_CACERT:-}" ] && [ ! -e "$ETCDCTL_CACERT" ]; then
    unset ETCDCTL_CACERT ETCDCTL_CERT ETCDCTL_KEY
    CLIENT_SCHEME=http
fi
[ -n "${ETCDCTL_PASSWORD:-}" ] || unset ETCDCTL_USER

if nothing_installed; then
    log "no pod of this release exists"
    exit 0
fi
deadline=$((SECONDS + 120))
while ((SECONDS < deadline)); do
    if find_cluster; then
        read -r number id <<<"$(next_leaving)" || true
        if [ -z "${id:-}" ]; then
            log "the cluster has no member beyond the first $REPLICAS"
            exit 0
        fi
        log "removing member $id of $SET_NAME-$number"
        ctl_at "$endpoint" member remove "$id" >&2 && continue
    else
        log_change "no member of the cluster answers with a quorum"
    fi
    sleep 1
done
log "not scaling down: the members that would stop could not be removed from the cluster first"
exit 1
