# shellcheck shell=bash
# The member's settings. The server works them out, because flags and a configuration file override the variables.

# Replaces the shell by the server, which would warn about the variables of these scripts.
exec_etcd() {
    unset ETCD_{ROOT_PASSWORD,ON_K8S,CLUSTER_DOMAIN,DISASTER_RECOVERY,EXTRA_AUTH_FLAGS,PREUPGRADE_START_DELAY} \
        ETCD_{,INIT_}SNAPSHOTS_DIR ETCD_{START_FROM_SNAPSHOT,INIT_SNAPSHOT_FILENAME,SNAPSHOT_HISTORY_LIMIT}
    exec etcd "$@"
}

# load_settings FLAG...: sets the variables `setting_…`. Most stay empty if the configuration file is a pipe.
# shellcheck disable=SC2034 # run.sh reads them
load_settings() {
    local assignments
    setting_config_file='' setting_name='' setting_data_dir=$ETCD_DATA_DIR setting_wal_dir='' setting_peer_urls=''
    setting_initial_cluster='' setting_initial_cluster_token='' setting_storage_backend='' setting_joins_by_itself=''
    assignments=$(exec_etcd container settings "$@") || exit
    eval "$assignments"
    # Exists from the addition to the promotion. A learner that an operator has added stays one.
    JOINING=$setting_data_dir/joining
}
