# shellcheck shell=bash
# Functions that all scripts of this image share. Jobs of Bitnami's chart load this file by its path.

log() { printf '%s: %s\n' "${0##*/}" "$*" >&2; }

fail() {
    log "$*"
    exit 1
}

# is_on NAME: whether the variable says yes.
is_on() {
    local value=${!1:-}
    [[ ${value,,} =~ ^(yes|true|1)$ ]]
}

host_of() {
    local address=${1#*://}
    echo "${address%:*}"
}

# Prints the entries NAME=URL of ETCD_INITIAL_CLUSTER, separated by spaces.
initial_members() {
    local list=${ETCD_INITIAL_CLUSTER:-}
    echo "${list//,/ }"
}

# Prints the flags for TLS. The tools show the server's own certificate, because the chart mounts no other.
etcdctl_auth_norbac_flags() {
    local flags=() extra=${ETCD_EXTRA_AUTH_FLAGS:-} secret=${ETCD_ROOT_PASSWORD:-}${ETCDCTL_USER:-}${ETCDCTL_AUTH_JWT_TOKEN:-}
    if [ -f "${ETCD_CERT_FILE:-}" ]; then flags+=("--cert=$ETCD_CERT_FILE" "--key=${ETCD_KEY_FILE:-}"); fi
    if [ ! -f "${ETCD_CERT_FILE:-}" ] && is_on ETCD_AUTO_TLS; then
        # The operator has chosen certificates that nobody can verify.
        flags+=(--insecure-skip-tls-verify)
    elif [ -f "${ETCD_TRUSTED_CA_FILE:-}" ]; then
        flags+=("--cacert=$ETCD_TRUSTED_CA_FILE")
    elif [[ -f ${ETCD_CERT_FILE:-} && -z ${ETCDCTL_CACERT:-} && $extra != *--cacert* ]]; then
        # The chart gives all pods one certificate, so only a server with that certificate gets the password.
        if [[ -n $secret || $extra == *--user* ]]; then flags+=("--cacert=$ETCD_CERT_FILE"); else flags+=(--insecure-skip-tls-verify); fi
    fi
    echo "${flags[*]} ${extra//[,;]/ }"
}

# Prints the flags for TLS and for the login. The chart's job for defragmentation calls this.
etcdctl_auth_flags() {
    echo "$(etcdctl_auth_norbac_flags) ${ETCD_ROOT_PASSWORD:+--user=root:$ETCD_ROOT_PASSWORD}"
}

# ctl_at URL ARGUMENT...: runs quoratectl as root. The password stays out of the process list.
ctl_at() (
    # quoratectl sends no password to a plain URL while it has TLS flags. That is only wanted if a CA was given, and
    # the URL leads to another machine.
    local loopback='^http://(127\.[0-9.]+|localhost|\[::1\]):[0-9]+/?$'
    if [[ $1 =~ $loopback || ($1 == http://* && -z ${ETCD_TRUSTED_CA_FILE:-}${ETCDCTL_CACERT:-}) ]]; then
        unset ETCD_{CERT,TRUSTED_CA}_FILE ETCD_AUTO_TLS ETCDCTL_{CACERT,CERT,KEY}
    fi
    read -r -a flags <<<"$(etcdctl_auth_norbac_flags)"
    flags+=("--endpoints=$1")
    # A variable that is meant for `docker exec` must not collide with a flag.
    for flag in "${flags[@]%%=*}"; do
        flag=${flag//-/_}
        [[ $flag != __* ]] || unset "ETCDCTL_$(tr '[:lower:]' '[:upper:]' <<<"${flag#__}")"
    done
    unset ETCDCTL_WRITE_OUT
    [ -z "${ETCD_ROOT_PASSWORD:-}" ] || export ETCDCTL_USER=root ETCDCTL_PASSWORD=$ETCD_ROOT_PASSWORD
    exec quoratectl "${flags[@]}" "${@:2}"
)

# Prints the members as "ID|status|name|peer URLs|client URLs|is learner". Only a member with a quorum responds.
members_at() {
    local list
    list=$(ctl_at "$1" member list) && echo "${list//, /|}"
}
