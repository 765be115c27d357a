#!/usr/bin/env bash
# Starts the member of one pod. The arguments are flags for quorate.
#
# Beside common.sh's variables, the manifest sets POD_NAME, PEER_SCHEME, RESTORE, AUTH, VOLUME for the member's volume, and
# POD_DIR for a directory that is deleted with the pod. With VOTERS, the pods from that number on are replicas.
# MEMORY_REQUEST has the bytes that a container without a memory limit requests.
set -euo pipefail
. "$(dirname "$0")/common.sh"

# Gives the volume to the member that starts with these flags.
assign() {
    printf '%s\n' --initial-cluster-state=existing "$@" >"$VOLUME/first-flags.new" &&
        sync "$VOLUME/first-flags.new" && mv "$VOLUME/first-flags.new" "$VOLUME/first-flags" && sync "$VOLUME"
}

# Images up to 0.5 store the founder's flags, and would found a second cluster with them after a loss of the data.
flags=()
[ ! -e "$VOLUME/first-flags" ] || mapfile -t flags <"$VOLUME/first-flags"
if [ "${flags[0]:-}" = --initial-cluster-state=new ]; then
    assign "${flags[@]:1}" || log "cannot update $VOLUME/first-flags"
fi

is_old_image || exec quorate container chart start "$@"

# The rest is for an image that is pinned, or that a pod still has during an upgrade. It starts a member or joins the cluster,
# but never founds a cluster or deletes data.
log "this image is older than the chart; see \"Older images\" in the chart's README"

# The server rejects a flag that contradicts a variable.
settings=("$@")
for variable in $(compgen -e ETCD_); do
    flag=${variable#ETCD_} && flag=${flag,,} && flag=${flag//_/-}
    case $flag in
    name | data-dir | wal-dir | config-file | force-new-cluster | cert-file | key-file | trusted-ca-file | client-cert-auth | \
        initial-cluster* | initial-advertise* | listen-* | advertise-* | discovery* | peer-*) unset "$variable" ;;
    *) for position in "${!settings[@]}"; do
        [[ -z ${!variable} || ${settings[position]} != "--$flag="* ]] || unset "settings[position]"
    done ;;
    esac
done
if [[ -n ${MEMORY_REQUEST:-} && -z ${ETCD_STORAGE_MEMORY_BYTES:-} && " ${settings[*]}" != *" --storage-memory-bytes="* ]]; then
    settings+=("--storage-memory-bytes=$((MEMORY_REQUEST / 4 > 96 << 20 ? MEMORY_REQUEST / 4 : 96 << 20))")
fi
export QUORATE_CONVERT_STORE=${QUORATE_CONVERT_STORE:-true}
is_replica() { ((${VOTERS:-0} > 0 && ${POD_NAME##*-} >= ${VOTERS:-0})); }
if is_replica; then settings+=(--replica); fi
peer_url=$PEER_SCHEME://$POD_NAME.$PEER_DOMAIN:2380

join() {
    local id cluster
    read -r id _ <<<"$(members_of "$POD_NAME")"
    [ -z "$id" ] || ctl_at "$endpoint" member remove "$id" >&2 || return 1
    cluster=$(ctl_at "$endpoint" member add "$POD_NAME" --learner --peer-urls="$peer_url" |
        sed -n 's/^ETCD_INITIAL_CLUSTER="\(.*\)"$/\1/p') || return 1
    touch "$VOLUME/promoting" && assign "--initial-cluster=$cluster"
}

# Whether the member has a log or a store, which are directories. A directory that cannot be read is not empty.
has_data() {
    local found
    [ -e "$VOLUME/data/member" ] || return 1
    found=$(find -H "$VOLUME/data/member" -mindepth 1 -maxdepth 1 ! -type f -print -quit) || return 0
    [ -n "$found" ]
}

promote() {
    local id is_learner
    find_cluster && read -r id is_learner <<<"$(members_of "$POD_NAME")" || return 1
    [ "$is_learner" = false ] || ctl_at "$endpoint" member promote "$id" &>/dev/null || return 1
    rm "$VOLUME/promoting"
}

trap 'kill $(jobs -p) 2>/dev/null || true; wait; exit 0' TERM INT
until has_data || { find_cluster && join; }; do
    log_change "the volume is empty; waiting to join a cluster. To found one, use the image of this chart's version"
    sleep 1
done
[ ! -e "$VOLUME/learner" ] || mv "$VOLUME/learner" "$VOLUME/promoting"
if [ -e "$VOLUME/promoting" ] && ! is_replica; then until promote; do sleep 1; done & fi
[ ! -e "$VOLUME/first-flags" ] || mapfile -t flags <"$VOLUME/first-flags"
quorate "${settings[@]}" --name="$POD_NAME" --data-dir="$VOLUME/data" --initial-advertise-peer-urls="$peer_url" \
    --advertise-client-urls="$(client_url "$POD_NAME")" "${flags[@]}" --initial-cluster-state=existing &
wait $!
log "this member was removed from the cluster; delete the pod and its claim to let it join again as a new member"
sleep infinity &
wait
