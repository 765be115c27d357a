# shellcheck shell=bash
# Gives the variables of Bitnami's image their values. Jobs of Bitnami's chart load this file by its path.

# NAME_FILE names a file with the value of NAME.
for variable in ALLOW_NONE_AUTHENTICATION ETCD_{ROOT_PASSWORD,NAME,LOG_LEVEL,ON_K8S,CLUSTER_DOMAIN,DISASTER_RECOVERY} \
    ETCD_{LISTEN_CLIENT,ADVERTISE_CLIENT,LISTEN_PEER,INITIAL_ADVERTISE_PEER}_URLS ETCD_INITIAL_CLUSTER{,_STATE,_TOKEN} \
    ETCD_{,PEER_}AUTO_TLS ETCD_{CERT,KEY,TRUSTED_CA}_FILE ETCD_{CLIENT_CERT_AUTH,EXTRA_AUTH_FLAGS,PREUPGRADE_START_DELAY} \
    ETCD_{,INIT_}SNAPSHOTS_DIR ETCD_{START_FROM_SNAPSHOT,INIT_SNAPSHOT_FILENAME,SNAPSHOT_HISTORY_LIMIT}; do
    source_variable=${variable}_FILE
    [ -n "${!source_variable:-}" ] || continue
    if [ ! -r "${!source_variable}" ]; then
        echo "cannot read ${!source_variable}, which $source_variable names" >&2
        exit 1
    fi
    export "$variable=$(<"${!source_variable}")"
    unset "$source_variable"
done
unset variable source_variable

export ETCD_LISTEN_CLIENT_URLS=${ETCD_LISTEN_CLIENT_URLS:-http://0.0.0.0:2379}
export ETCD_ADVERTISE_CLIENT_URLS=${ETCD_ADVERTISE_CLIENT_URLS:-http://127.0.0.1:2379}

# Bitnami's image overrides ETCD_DATA_DIR, so a stale value must not hide the data, or lead out of the volume.
if [ -e /bitnami/etcd/data/member ] || [ ! -d "${ETCD_DATA_DIR:-}" ]; then
    export ETCD_DATA_DIR=/bitnami/etcd/data
fi
