# shellcheck shell=bash disable=SC2154 # follows common.sh
# Keeps the member of a deleted pod running until the others have a quorum without it. The manifest limits the time.
#
# Readiness cannot express that. Two new pods are ready as soon as both reach the leader, although a DNS cache may still hide
# them from each other. And a StatefulSet begins a rollout with its last pod, even if another one is down.
set -uo pipefail

# Rounds without a leader after which there is no quorum left to protect. An election takes fewer.
LEADERLESS_ROUNDS=5

# has_metric METRICS NAME: whether the gauge is 1.
has_metric() { grep -qx "$2 1" <<<"$1"; }

# ids METRICS NAME LABEL: prints that label of each series whose value is 1.
ids() { sed -n "s/^$2{.*$3=\"\([0-9a-f]*\)\".*} 1\$/\1/p" <<<"$1"; }

# Sets `voters` to their number, given this member's metrics.
count_voters() {
    voters=$(ids "$1" etcd_network_known_peers Remote | wc -l)
    # The release may have grown since this pod has started.
    ((REPLICAS >= voters)) || REPLICAS=$voters
    # After a change of the password, this pod cannot log in. The metrics do not tell voters from replicas.
    if list_members "$(client_url "$POD_NAME")"; then
        voters=$(grep -c ', false$' <<<"$members")
    elif ((${VOTERS:-0} > 0 && ${VOTERS:-0} < voters)); then
        voters=$VOTERS
    fi
}

# Succeeds if a majority of the voters stays, serves and is connected, or if all pods are being deleted.
others_suffice() {
    local pod metrics id peer reached serving=0 leaving=0 connected=0
    local -A peers_of=()
    for pod in $(other_pods); do
        [[ $(http_get "$pod.$PEER_DOMAIN" /readyz) == HTTP/1.?\ 200* ]] || continue
        metrics=$(http_get "$pod.$PEER_DOMAIN" /metrics)
        id=$(ids "$metrics" etcd_server_id server_id)
        if [ -z "$id" ] || has_metric "$metrics" etcd_server_is_learner; then continue; fi
        ((++serving))
        if reports "$pod" terminating; then
            ((++leaving))
            # Of two pods, the one with the higher number goes first.
            ((${pod##*-} < ${POD_NAME##*-})) || continue
        fi
        peers_of[$id]=$(ids "$metrics" etcd_network_active_peers Remote)
    done
    for id in "${!peers_of[@]}"; do
        reached=1
        for peer in ${peers_of[$id]}; do
            [ -z "${peers_of[$peer]:-}" ] || ((++reached))
        done
        ((reached <= voters / 2)) || ((++connected))
    done
    ((connected > voters / 2 || (serving > 0 && leaving == serving)))
}

wait_for_others() {
    local metrics leaderless=0
    while ((leaderless < LEADERLESS_ROUNDS)); do
        metrics=$(http_get 127.0.0.1 /metrics)
        if has_metric "$metrics" etcd_server_is_learner; then return; fi
        if has_metric "$metrics" etcd_server_has_leader; then
            leaderless=0
            count_voters "$metrics"
            # One or two voters can never spare a member. Without the Service, the release was uninstalled.
            if ((voters < 3)) || others_suffice || is_unknown "$PEER_DOMAIN"; then return; fi
            log_change "delaying the stop, because the others have no quorum without this member;" \
                "to stop it now, run: kubectl exec $POD_NAME -- sh -c 'kill 1'"
        else
            ((++leaderless))
        fi
        sleep 1
    done
}

report terminating
# The Service sends new connections to a deleted pod until every node has heard of the deletion.
sleep 5
wait_for_others
log "stopping the member"
