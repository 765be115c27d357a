#!/usr/bin/env bash
# Starts the member of one pod, and makes it join or found the cluster if its volume is empty.
#
# - A volume with data: the member starts as it is. Its pod's restart never changes the cluster's membership.
# - An empty volume, and a cluster that answers: the pod is new, or has lost its disk. An old entry for it is removed,
#   because a member without its data must not vote again under its old ID. Then it is added as a learner, which does
#   not count for the quorum, and promoted once it has caught up.
# - An empty volume, and no cluster that answers: pod 0 founds a cluster of one member, but only after every other pod
#   has reported an empty volume, too. Otherwise it might replace a cluster that is only unreachable for now.
#
# Beside common.sh's variables, the manifest sets POD_NAME, PEER_SCHEME, RESTORE, AUTH, VOLUME for the member's volume, and
# POD_DIR for a directory that is deleted with the pod. The arguments are flags for quorate.
# With VOTERS, the pods from that number on are replicas, and are not promoted.
# MEMORY_REQUEST has the bytes that a container without a memory limit requests.
set -euo pipefail
. "$(dirname "$0")/common.sh"

# Quorate does not start if a flag contradicts a variable. A variable replaces an entry of the value `settings`, but not the
# flags that the chart depends on, which are those of "quorate.validate".
settings=("$@")
for variable in $(compgen -e ETCD_); do
    flag=${variable#ETCD_} && flag=${flag,,} && flag=${flag//_/-}
    case $flag in
    name | data-dir | wal-dir | config-file | force-new-cluster | cert-file | key-file | trusted-ca-file | client-cert-auth | \
        initial-cluster* | initial-advertise* | listen-* | advertise-* | discovery* | peer-*)
        log "ignoring $variable: the chart sets names, addresses, directories and certificates"
        unset "$variable"
        ;;
    *)
        for position in "${!settings[@]}"; do
            [[ -n ${!variable} && ${settings[position]} == "--$flag="* ]] || continue
            log "$variable replaces settings.$flag"
            unset "settings[position]"
        done
        ;;
    esac
done

# Without a limit, the caches would follow the memory of the node, and pods above their request are evicted first.
if [[ -n ${MEMORY_REQUEST:-} && -z ${ETCD_STORAGE_MEMORY_BYTES:-} && " ${settings[*]}" != *" --storage-memory-bytes="* ]]; then
    settings+=("--storage-memory-bytes=$((MEMORY_REQUEST / 4 > 96 << 20 ? MEMORY_REQUEST / 4 : 96 << 20))")
fi

# A change of settings.storage-backend converts the store, and so does its rollback.
export QUORATE_CONVERT_STORE=${QUORATE_CONVERT_STORE:-true}

is_replica() { ((${VOTERS:-0} > 0 && ${POD_NAME##*-} >= ${VOTERS:-0})); }
if is_replica; then settings+=(--replica); fi

data=$VOLUME/data
# Flags for the first start. Their presence means that the volume belongs to a member.
first_flags=$VOLUME/first-flags
# Exists while the member is certainly a learner.
learner=$VOLUME/learner
# Exists while the member may have been promoted already, or not yet.
promoting=$VOLUME/promoting
# Exists once this pod has been a member of the cluster.
served=$POD_DIR/served

host=$POD_NAME.$PEER_DOMAIN
peer_url=$PEER_SCHEME://$host:2380
server=
helpers=()

stop_helpers() {
    for helper in "${helpers[@]}"; do kill "$helper" 2>/dev/null || true; done
    helpers=()
}

stop() {
    trap '' TERM INT
    stop_helpers
    [ -z "$server" ] || { kill -TERM "$server" 2>/dev/null && wait "$server"; } || true
    exit 0
}
trap stop TERM INT

# Sleeps, but lets a signal interrupt it.
pause() {
    sleep "$1" &
    wait $! || true
}

has_member() { [ -e "$first_flags" ] || [ -e "$data/member" ]; }

forget_member() { rm -rf "$data" "$data.new" "$first_flags" "$learner" "$promoting"; }

# Writes a file of the volume so that it exists either completely or not at all, and survives a power failure.
write_file() {
    cat >"$1.new" && sync "$1.new" && mv "$1.new" "$1" && sync "$VOLUME"
}

# Succeeds if every other pod has an empty volume.
all_volumes_empty() {
    local pod
    for pod in $(other_pods); do
        if ! reports "$pod" empty; then
            log_change "no member with a quorum answers; waiting for $pod to answer or to report an empty volume"
            return 1
        fi
    done
}

# Prints "ID is-learner" for this pod's entry in `members`. The peer URL identifies it: an entry that has not started yet
# has no name.
own_member() {
    awk -F', ' -v host="//$host:" 'index($4, host) { print $1, $6 }' <<<"$members"
}

# Adds this pod as a learner. $members is the current member list.
join() {
    local old id answer cluster
    old=$(own_member)
    while read -r id _; do
        [ -n "$id" ] || continue
        log "this volume is empty, but the cluster has member $id for this pod; removing that member"
        ctl_at "$endpoint" member remove "$id" >&2 || return 1
    done <<<"$old"
    answer=$(ctl_at "$endpoint" member add "$POD_NAME" --learner --peer-urls="$peer_url") || return 1
    cluster=$(sed -n 's/^ETCD_INITIAL_CLUSTER="\(.*\)"$/\1/p' <<<"$answer")
    log "${answer%%$'\n'*}"
    touch "$learner"
    printf '%s\n' --initial-cluster-state=existing "--initial-cluster=$cluster" | write_file "$first_flags"
}

# Restores the snapshot at a revision that no client has seen. The arguments are the flags of the first start.
restore() {
    local own=("--name=$POD_NAME" "--data-dir=$data.new" "--initial-advertise-peer-urls=$peer_url" "$@") assignments
    # An image of 0.3 has neither of the two commands below.
    if [[ $(quorateutl member restore --help 2>&1) != *--alone* ]]; then
        log "this image cannot choose a safe revision; restart all clients after the restore"
        quorateutl snapshot restore "$VOLUME/restore.db" "${own[@]}"
        return
    fi
    assignments=$(quorate container settings "${settings[@]}" "${own[@]}" --advertise-client-urls="$(client_url "$POD_NAME")")
    eval "$assignments"
    ETCD_NAME=$POD_NAME ETCD_DATA_DIR=$data.new ETCD_INITIAL_ADVERTISE_PEER_URLS=$peer_url \
        ETCD_STORAGE_BACKEND=${setting_storage_backend:?} quorateutl member restore "$VOLUME/restore.db" --alone
}

# Founds a cluster of one member, from a snapshot if one is to be restored.
found() {
    local flags token
    # A new token gives a new cluster ID, so members of an earlier cluster cannot get mixed up with this one.
    token=$(cat /proc/sys/kernel/random/uuid)
    flags=("--initial-cluster=$POD_NAME=$peer_url" "--initial-cluster-token=$token")
    rm -rf "$data" "$data.new"
    if [ "$RESTORE" = true ]; then
        until quorateutl snapshot status "$VOLUME/restore.db" >&2 2>/dev/null; do
            log_change "waiting for a complete snapshot in $VOLUME/restore.db"
            pause 2
        done
        log "restoring $VOLUME/restore.db"
        restore "${flags[@]}" >&2
    fi
    [ "$AUTH" != true ] || enable_auth "${flags[@]}"
    [ ! -e "$data.new" ] || mv "$data.new" "$data"
    log "founding a new cluster"
    printf '%s\n' --initial-cluster-state=new "${flags[@]}" | write_file "$first_flags"
    rm -f "$VOLUME/restore.db"
}

# Sets the root password and turns authentication on while the member listens on the loopback interface only, so that
# the cluster is never reachable without a password.
enable_auth() {
    local url=http://127.0.0.1:2379 ctl output action=add
    trim_password || true
    if [[ $(printf %s "${ETCDCTL_PASSWORD:-}" | quorate container password 2>&1 >/dev/null) == *"is blank"* ]]; then
        log "not founding the cluster: the root password in the Secret is blank"
        exit 1
    fi
    quorate "${settings[@]}" --name="$POD_NAME" --data-dir="$data.new" --initial-advertise-peer-urls="$peer_url" "$@" \
        --listen-client-urls="$url" --advertise-client-urls="$url" --listen-peer-urls=http://127.0.0.1:2380 \
        --listen-metrics-urls=http://127.0.0.1:2381 &
    server=$!
    # Without the variables for TLS and for the password, which do not apply yet.
    ctl=(env -u ETCDCTL_USER -u ETCDCTL_PASSWORD -u ETCDCTL_CACERT -u ETCDCTL_CERT -u ETCDCTL_KEY
        "ETCDCTL_ENDPOINTS=$url" quoratectl)
    until output=$("${ctl[@]}" user list 2>&1) || [[ $output == *"user name is empty"* ]]; do
        kill -0 "$server" || exit 1
        pause 0.2
    done
    if [[ $output == *"user name is empty"* ]]; then
        log "the snapshot has authentication turned on; its root password must be the one in the Secret"
    else
        if grep -qx root <<<"$output"; then action="passwd"; fi
        "${ctl[@]}" user "$action" root --interactive=false <<<"$ETCDCTL_PASSWORD" >&2
        "${ctl[@]}" auth enable >&2
    fi
    kill -TERM "$server"
    wait "$server" || true
    server=
}

# Joins or founds the cluster.
enter_cluster() {
    report empty
    helpers+=($!)
    log "the volume is empty; looking for the cluster"
    until has_member; do
        if find_cluster; then
            join || log_change "cannot join yet; trying again"
        elif [ "$POD_NAME" != "$SET_NAME-0" ]; then
            log_change "no member with a quorum answers; waiting for $SET_NAME-0 to found the cluster"
        elif all_volumes_empty; then
            found
        fi
        has_member || pause 1
    done
    stop_helpers
}

# Promotes this member once it has caught up with the leader.
promote() {
    local id is_learner answer
    while true; do
        if find_cluster; then
            read -r id is_learner <<<"$(own_member)"
            [ "$is_learner" != false ] || break
            if [ -n "$id" ] && answer=$(ctl_at "$endpoint" member promote "$id" 2>&1); then
                log "$answer"
                break
            fi
        fi
        sleep 1
    done
    rm -f "$promoting"
}

# Succeeds if the cluster confirms this member. /livez answers before that. A learner rejects the read of this check, but
# gives that reason only after it was confirmed.
is_confirmed() {
    local response
    response=$(http_get 127.0.0.1 /readyz/linearizable_read)
    [[ $response == HTTP/1.?\ 200* || $response == *"not supported for learner"* ]]
}

serves_without_login() (
    unset ETCDCTL_USER ETCDCTL_PASSWORD
    ctl_at "$(client_url "$POD_NAME")" auth status 2>/dev/null | grep -q 'Status: false'
)

# Runs beside the server.
finish_joining() {
    until is_confirmed; do sleep 1; done
    touch "$served"
    [ ! -e "$learner" ] || mv "$learner" "$promoting"
    sync "$VOLUME"
    [ ! -e "$promoting" ] || is_replica || promote
    if [ "$AUTH" = true ] && serves_without_login; then
        log "WARNING: auth.enabled is set, but clients need no password. It takes effect only in a new cluster; see the README"
    fi
}

# Runs the server until it ends, and sets `status`.
run_server() {
    local flags=()
    [ ! -e "$first_flags" ] || mapfile -t flags <"$first_flags"
    finish_joining &
    helpers+=($!)
    quorate "${settings[@]}" --name="$POD_NAME" --data-dir="$data" --initial-advertise-peer-urls="$peer_url" \
        --advertise-client-urls="$(client_url "$POD_NAME")" "${flags[@]}" &
    server=$!
    status=0
    wait "$server" || status=$?
    server=
    stop_helpers
}

# The Service sends clients to a removed member until its probe has failed, so pass them on for a minute. A scale-down removes
# the highest number first, and using only lower ones rules out a loop.
forward_clients() {
    local number targets=
    for ((number = 0; number < ${POD_NAME##*-}; number++)); do
        if resolves "$SET_NAME-$number.$PEER_DOMAIN"; then targets+=,$SET_NAME-$number.$PEER_DOMAIN:2379; fi
    done
    [ -n "$targets" ] || return 0
    timeout 60 quorate gateway start --listen-addr=0.0.0.0:2379 --endpoints="${targets#,}" &
    helpers+=($!)
}

while true; do
    has_member || enter_cluster
    run_server
    # Quorate ends with status 0 by itself only if its member was removed from the cluster.
    if [ "$status" = 0 ] && [ ! -e "$served" ]; then
        log "the member of an earlier pod was removed from the cluster; joining as a new member"
        forget_member
        continue
    fi
    [ "$status" != 0 ] || break
    if [ -e "$learner" ]; then
        # Most likely, the cluster's members changed after this one was added. A learner may start from nothing. A voter
        # must not: the others may need its vote to let it join again.
        log "the server failed before it had joined; it will join again as a new member"
        forget_member
    fi
    exit "$status"
done
forward_clients
# Do not join again: the pod is about to be deleted by a scale-down, or somebody removed the member on purpose.
log "this member was removed from the cluster; delete the pod to let it join again as a new member"
while true; do pause 3600; done
