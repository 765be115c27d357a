#!/bin/bash
# Starts the member. The arguments are flags for the server.
#
# With a root password or other members, the server first runs with a private socket in place of its client ports. Clients
# therefore never meet it without the password, or as a learner. Then it starts again, in place of this script.
set -euo pipefail
. "$(dirname "$0")/../libetcd.sh"
. "$(dirname "$0")/../etcd-env.sh"
. "$(dirname "$0")/../membership.sh"

# Writable with a read-only root file system. In Kubernetes, it outlives a container, but not its pod.
POD_DIR=${QUORATE_POD_DIR:-/dev/shm}
SERVED=$POD_DIR/quorate-served
CONFIG_FILE=/opt/bitnami/etcd/conf/etcd.yaml
arguments=("$@")
server='' private=''

check_variables() {
    local variable
    ! is_on ETCD_DISASTER_RECOVERY ||
        fail "ETCD_DISASTER_RECOVERY is not supported: it replaces the data by an older snapshot when the quorum is missing. Set it to no"
    for variable in "${!ETCD_CFG_@}"; do
        [ -z "${!variable}" ] || fail "$variable is not supported; set ETCD_${variable#ETCD_CFG_} instead"
    done
    [ -n "${ETCD_ROOT_PASSWORD:-}" ] || is_on ALLOW_NONE_AUTHENTICATION ||
        fail "set ETCD_ROOT_PASSWORD, or ALLOW_NONE_AUTHENTICATION=yes to let every client read and write all data"
}

exec_server() { exec_etcd "${arguments[@]}"; }

# A configuration file overrides the variables. A replica, or a member with target-voters, joins by itself.
manages_membership() {
    [ -n "$(other_peer_urls)" ] && [ -z "$setting_config_file" ] && [ "$setting_joins_by_itself" = false ]
}

restore_snapshot() {
    local file=${ETCD_INIT_SNAPSHOTS_DIR:-/init-snapshot}/${ETCD_INIT_SNAPSHOT_FILENAME:-}
    [ -f "$file" ] || fail "ETCD_START_FROM_SNAPSHOT is set, but $file is not a file; check ETCD_INIT_SNAPSHOT_FILENAME"
    [ -n "$setting_peer_urls" ] || fail "cannot restore the snapshot, because $setting_config_file is not a regular file"
    quorateutl snapshot restore "$file" --data-dir="$setting_data_dir" --name="$setting_name" \
        --initial-advertise-peer-urls="$setting_peer_urls" --initial-cluster="$setting_initial_cluster" \
        --initial-cluster-token="$setting_initial_cluster_token" --storage-backend="$setting_storage_backend" \
        ${setting_wal_dir:+"--wal-dir=$setting_wal_dir"}
}

# Whether a majority could found a cluster while a member with the real data is down. A new cluster then needs all members.
needs_all_members() { (($(cluster_size) >= 3)); }

# Waits until the server has joined or this script can add it, or until all other members confirm that there is no cluster.
# Succeeds in the last case. The server meanwhile gives the others the same confirmation, and cannot found anything.
confirm_no_cluster() {
    local doubtful=unknown logged=''
    private=$(mktemp -d -p "$POD_DIR")
    QUORATE_AWAITED_VOTERS=$(cluster_size) exec_private_server &
    server=$!
    until has_data || { manages_membership && find_cluster; }; do
        kill -0 "$server" 2>/dev/null || fail "the server has stopped"
        doubtful=$(exec_etcd container possible-members "${arguments[@]}") || exit
        [ -n "$doubtful" ] || break
        [ "$doubtful" = "$logged" ] || log "not restoring the snapshot yet, because these members may have newer data:" \
            "$doubtful. Start them, or remove them from ETCD_INITIAL_CLUSTER if they are gone for good." \
            "If they are running and this member does not join them, remove it from their cluster and add it again"
        logged=$doubtful
        sleep 1
    done
    stop_private_server
    [ -z "$doubtful" ] && ! has_data
}

join_cluster() {
    until has_data || { find_cluster && enroll; }; do
        log "cannot join the cluster yet; if it is gone for good, delete $JOINING and start again"
        sleep 2
    done
    export ETCD_INITIAL_CLUSTER_STATE=existing
}

# An existing cluster has newer data than any snapshot.
prepare_empty_member() {
    [ -n "$setting_config_file" ] || (umask 077 && mkdir -p "$setting_data_dir")
    if manages_membership && { find_cluster || [ -e "$JOINING" ]; }; then
        join_cluster
    elif is_on ETCD_START_FROM_SNAPSHOT; then
        if ! needs_all_members || confirm_no_cluster; then
            restore_snapshot
        elif manages_membership; then
            join_cluster
        fi
    fi
}

exec_private_server() {
    if manages_membership && needs_all_members && ! has_data && [ "${ETCD_INITIAL_CLUSTER_STATE:-new}" = new ]; then
        ETCD_TARGET_VOTERS=$(cluster_size)
        export ETCD_TARGET_VOTERS
    fi
    export QUORATE_PRIVATE_SOCKET=$private/client
    exec_server
}

stop_private_server() {
    if [ -n "$server" ] && kill "$server" 2>/dev/null; then wait "$server" || true; fi
    [ -z "$private" ] || rm -rf "$private"
    server='' private=''
}

ctl_private() (
    unset "${!ETCDCTL_@}"
    exec quoratectl --endpoints="unix://$private/client" "$@" 2>&1
)

# All members do this at the same time, and any of them may have been interrupted.
enable_authentication() {
    local output
    log "enabling authentication"
    output=$(ctl_private user add root --interactive=false <<<"$ETCD_ROOT_PASSWORD") ||
        [[ $output == *"already exists"* ]] || log "$output"
    output=$(ctl_private auth enable) || log "$output"
}

# Takes the next step with the private server. Succeeds when none is left.
advance() {
    local output
    if manages_membership && ! has_data; then
        find_cluster && enroll
        return 1
    fi
    [ ! -e "$JOINING" ] || promote || return 1
    if output=$(ctl_private get health --keys-only); then
        [ -n "${ETCD_ROOT_PASSWORD:-}" ] || return 0
        enable_authentication
        return 1
    fi
    [[ $output == *"user name is empty"* || $output == *"not supported for learner"* ]]
}

# A pod that has served was removed for a scale-down, or on purpose. It would leave a voter behind if it joined again.
handle_removal() {
    if ! is_on ETCD_ON_K8S || ! manages_membership || [ -n "$setting_wal_dir" ]; then
        fail "the cluster has removed this member; to add it again, move its data away"
    fi
    [ ! -e "$SERVED" ] || fail "the cluster has removed this member; to add it again, delete the pod"
    find_cluster || fail "the cluster has removed this member, and does not respond; keeping the data"
    set_data_aside
    mkdir -m 700 "$setting_data_dir"
    touch "$JOINING"
}

run_private_server() {
    private=$(mktemp -d -p "$POD_DIR")
    exec_private_server &
    server=$!
    until sleep 0.3 && advance; do
        kill -0 "$server" 2>/dev/null && continue
        # The server ends with status 0 by itself only if its member was removed.
        wait "$server"
        handle_removal
        prepare_empty_member
        exec_private_server &
        server=$!
    done
    stop_private_server
    # After setup.sh, this script may run as a user who cannot touch a file of root.
    [ -n "${only_prepares:-}" ] || touch "$SERVED"
}

[ ! -f "$CONFIG_FILE" ] || export ETCD_CONFIG_FILE=$CONFIG_FILE
check_variables
load_settings "$@"
# Bitnami's image gives up root, and must be able to use the files after the way back.
if [ "$EUID" = 0 ] && has_data && [ ! -O "$setting_data_dir/member" ]; then
    owner=$(stat -L -c %u:%g "$setting_data_dir/member")
    exec setpriv --reuid="${owner%:*}" --regid="${owner#*:}" --keep-groups "$0" "$@"
fi
# As process 1, the shell would ignore these signals.
trap 'exit 0' INT TERM
trap stop_private_server EXIT
has_data || prepare_empty_member
# During a scale-up, the first pod can restart with the longer list before the others have joined it.
if manages_membership && [ -d "$setting_data_dir/member/snap/.touch" ]; then export ETCD_INITIAL_CLUSTER_STATE=existing; fi
if [ -n "${ETCD_ROOT_PASSWORD:-}" ] || manages_membership; then run_private_server; fi
[ -n "${only_prepares:-}" ] || exec_server
