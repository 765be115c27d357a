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

# Succeeds if the cluster's DNS works, and denies the name $1. getent does not tell that from a failed lookup, but bash reports
# the resolver's error.
is_unknown() {
    resolves "kubernetes.default.svc.${PEER_DOMAIN#*.*.svc.}" && ! resolves "$1" &&
        [[ $(LC_ALL=C timeout 5 bash -c ": <>/dev/tcp/$1./2379" 2>&1) == *"Name or service not known"* ]]
}

# Succeeds with an image of 0.4 or older, which lacks the commands that the pods and hooks run.
is_old_image() { ! quorate container chart check 2>/dev/null; }

# A Secret that was made from a file often ends with a newline, which is not part of the stored password. Fails if there is
# nothing to remove, or with an image of 0.3.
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

# Prints "ID is-learner" for the entries of the pod $1 in `members`.
members_of() { awk -F', ' -v host="//$1.$PEER_DOMAIN:" 'index($4, host) { print $1, $6 }' <<<"$members"; }

# Prints the names of all pods but this one: those that the release is to have, and more if the StatefulSet was scaled
# manually. A Job has no POD_NAME and gets all.
other_pods() {
    local number=0
    while ((number < REPLICAS)) || resolves "$SET_NAME-$number.$PEER_DOMAIN"; do
        [ "$SET_NAME-$number" = "${POD_NAME:-}" ] || echo "$SET_NAME-$number"
        number=$((number + 1))
    done
}

# Finds another member that reaches a quorum. Sets `members`, and `endpoint` to its URL.
find_cluster() {
    local pod url
    for pod in $(other_pods); do
        url=$(client_url "$pod")
        # An old address in a DNS cache can lead to another cluster.
        if list_members "$url" && [[ $members == *".$PEER_DOMAIN:"* ]]; then
            endpoint=$url
            return 0
        fi
    done
    return 1
}
