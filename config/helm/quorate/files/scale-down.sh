# shellcheck shell=bash disable=SC2154 # follows common.sh
# Removes the members whose pods a scale-down is about to delete. Runs before the StatefulSet changes.
set -euo pipefail
is_old_image || exec quorate container chart scale-down

# With an older image, every surplus pod that has a name in the DNS needs a quorum. replicaCount is at most 9. A DNS cache can deny
# the name of a new pod for 30 seconds.
until find_cluster; do
    is_last=$((SECONDS > 30))
    for ((number = 8; number >= REPLICAS; number--)); do
        is_unknown "$SET_NAME-$number.$PEER_DOMAIN" && continue
        log "not scaling down: no member answers with a quorum. If the surplus pods have never joined, use --no-hooks"
        exit 1
    done
    ((!is_last)) || exit 0
    sleep 2
done
for ((number = 8; number >= REPLICAS; number--)); do
    read -r id _ <<<"$(members_of "$SET_NAME-$number")"
    [ -z "$id" ] || ctl_at "$endpoint" member remove "$id"
done
