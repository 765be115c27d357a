# shellcheck shell=bash
# Gives the variables of Bitnami's image their values. Jobs of Bitnami's chart load this file by its path.

# NAME_FILE names a file with the value of NAME.
for variable in ALLOW_NONE_AUTHENTICATION ETCD_{ROOT_PASSWORD,NAME,LOG_LEVEL,ON_K8S,CLUSTER_DOMAIN,DISASTER_RECOVERY} \
    ETCD_{LISTEN_CLIENT,ADVERTISE_CLIENT,LISTEN_PEER,INITIAL_ADVERTISE_PEER}_URLS ETCD_INITIAL_CLUSTER{,_STATE,_TOKEN} \
    ETCD_{,PEER_}AUTO_TLS ETCD_{CERT,KEY,TRUSTED_CA}_FILE ETCD_{CLIENT_CERT_AUTH,EXTRA_AUTH_FLAGS,PREUPGRADE_START_DELAY} \
    ETCD_{,INIT_}SNAPSHOTS_DIR ETCD_{START_FROM_SNAPSHOT,INIT_SNAPSHOT_FILENAME,SNAPSHOT_HISTORY_LIMIT}; do
    source_variable=${variable}_FILE
    [ -n "${!source_variable:-}" ] || continue
    if ! file_value=$(etcd container value <"${!source_variable}"); then
        echo "cannot read ${!source_variable}, which $source_variable names" >&2
        exit 1
    fi
    if [ "$variable" = ETCD_ROOT_PASSWORD ] && [ -z "$file_value" ]; then
        echo "WARNING: ignoring $source_variable, because ${!source_variable} is empty" >&2
        file_value=${ETCD_ROOT_PASSWORD:-}
    fi
    export "$variable=$file_value"
    unset "$source_variable"
done
unset variable source_variable file_value

# A Secret that was made from a file often ends with a newline.
if [ -n "${ETCD_ROOT_PASSWORD:-}" ] && ! ETCD_ROOT_PASSWORD=$(printf %s "$ETCD_ROOT_PASSWORD" | etcd container password); then
    echo "cannot use ETCD_ROOT_PASSWORD" >&2
    exit 1
fi

export ETCD_LISTEN_CLIENT_URLS=${ETCD_LISTEN_CLIENT_URLS:-http://0.0.0.0:2379}
export ETCD_ADVERTISE_CLIENT_URLS=${ETCD_ADVERTISE_CLIENT_URLS:-http://127.0.0.1:2379}

# Bitnami's image overrides ETCD_DATA_DIR, so a stale value must not hide the data, or lead out of the volume.
# Docker creates a new volume for root. Such a directory is ignored too, unless it may have data.
if [[ -e /bitnami/etcd/data/member || ! -d ${ETCD_DATA_DIR:-} ]] ||
    [[ ! -w $ETCD_DATA_DIR && -x $ETCD_DATA_DIR && ! -e $ETCD_DATA_DIR/member ]]; then
    if [[ -n ${ETCD_DATA_DIR:-} && ${ETCD_DATA_DIR%/} != /bitnami/etcd/data ]]; then
        echo "ignoring ETCD_DATA_DIR=$ETCD_DATA_DIR, as Bitnami's image does; only a volume on /bitnami/etcd keeps the data" >&2
    fi
    export ETCD_DATA_DIR=/bitnami/etcd/data
fi
