# Functions shared by the scripts of this chart. The manifests set these variables:
#
#   REPLICAS       members that the release is to have
#   SET_NAME       name of the StatefulSet; member N is the pod SET_NAME-N
#   PEER_DOMAIN    domain of the headless Service: each pod is POD.PEER_DOMAIN
#   CLIENT_SCHEME  http or https, for the client port
#
# quoratectl takes the certificates and the root password from ETCDCTL_* variables.

# Logs as Quorate does, so that one parser reads both.
log() {
    local text=${*//\\/\\\\}
    text=${text//\"/\\\"}
    printf '{"level":"info","ts":"%s","caller":"chart","msg":"%s"}\n' "$(date -u +%Y-%m-%dT%H:%M:%S.%3NZ)" "$text" >&2
}

# Logs a message that a loop repeats, but only when it changes.
log_change() {
    [ "$*" = "${last_message:-}" ] || log "$*"
    last_message=$*
}

client_url() { echo "$CLIENT_SCHEME://$1.$PEER_DOMAIN:2379"; }

# Runs quoratectl against one URL. ETCDCTL_ENDPOINTS is replaced, not overridden by a flag: quoratectl refuses to run
# with both.
ctl_at() {
    local url=$1
    shift
    ETCDCTL_ENDPOINTS=$url quoratectl "$@"
}

resolves() { getent hosts "$1" >/dev/null; }

# A Secret that was made from a file often ends with a newline, which is not part of the stored password. Fails if there is
# nothing to remove.
trim_password() {
    local password
    password=$(printf %s "${ETCDCTL_PASSWORD:-}" | quorate container password 2>/dev/null) || return 1
    [ "$password" != "$ETCDCTL_PASSWORD" ] || return 1
    log "the Secret has white space or further lines around the root password; clients must log in without them"
    export ETCDCTL_PASSWORD=$password
}

# Sets `members` to the member list at the URL $1, one line each: "ID, status, name, peer URLs, client URLs, is learner". The
# request is linearizable, so only a member with a quorum responds.
list_members() {
    local output
    if output=$(ctl_at "$1" member list 2>&1); then
        members=$(grep -E '^[0-9a-f]+, ' <<<"$output")
        return
    fi
    [[ $output == *"authentication failed"* ]] || return 1
    if ! trim_password; then
        log_change "the cluster rejects the root password in the Secret"
        return 1
    fi
    list_members "$1"
}

# Prints the names of the pods that the release is to have, and more if the StatefulSet was scaled manually.
pods() {
    local number=0
    while ((number < REPLICAS)) || resolves "$SET_NAME-$number.$PEER_DOMAIN"; do
        echo "$SET_NAME-$number"
        number=$((number + 1))
    done
}

# Finds a member that reaches a quorum. Sets `members`, and `endpoint` to its URL.
find_cluster() {
    local pod url
    for pod in $(pods); do
        url=$(client_url "$pod")
        # An old address in a DNS cache can lead to another cluster.
        if list_members "$url" && [[ $members == *".$PEER_DOMAIN:"* ]]; then
            endpoint=$url
            return 0
        fi
    done
    return 1
}
