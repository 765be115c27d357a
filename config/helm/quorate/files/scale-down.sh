# Removes the members whose pods a scale-down is about to delete, one at a time, the highest number first. Runs before
# the StatefulSet changes: all members still run, so each removal has a quorum, and so has what remains.
set -euo pipefail

# The limit of replicaCount.
REPLICAS_MAX=9

# Succeeds if none of the pods that will be deleted can have a running member.
no_member_stops() {
    local number
    for ((number = REPLICAS; number <= REPLICAS_MAX; number++)); do
        is_unknown "$SET_NAME-$number.$PEER_DOMAIN" || reports "$SET_NAME-$number" empty || return 1
    done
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

if is_unknown "$PEER_DOMAIN"; then
    log "no pod of this release exists"
    exit 0
fi
deadline=$((SECONDS + 120))
# Outlasts old addresses in a DNS cache.
quorum_deadline=$((SECONDS + 35))
while ((SECONDS < deadline)); do
    if find_cluster; then
        quorum_deadline=$deadline
        read -r number id <<<"$(next_leaving)" || true
        if [ -z "${id:-}" ]; then
            log "the cluster has no member beyond the first $REPLICAS"
            exit 0
        fi
        log "removing member $id of $SET_NAME-$number"
        ctl_at "$endpoint" member remove "$id" >&2 && continue
    elif no_member_stops; then
        # This change may be the repair.
        log "no member answers with a quorum; continuing, because no running member is scaled away"
        exit 0
    else
        log_change "no member of the cluster answers with a quorum"
        ((SECONDS < quorum_deadline)) || break
    fi
    sleep 1
done
log "not scaling down: the members that would stop could not be removed from the cluster first"
log "repair the cluster with an upgrade that keeps replicaCount. If the surplus pods have never joined, use --no-hooks"
exit 1
