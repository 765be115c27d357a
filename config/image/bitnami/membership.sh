# shellcheck shell=bash
# Adds this member to a running cluster.
#
# The server's `target-voters` cannot do that here. During the switch, the leader may run etcd. When the chart grows, the
# leader has the old number until the new pods are ready. And it does not work with fewer than three members.

# shellcheck source=config/image/bitnami/settings.sh
. "$(dirname "${BASH_SOURCE[0]}")/settings.sh"

# Whether the member has a log or a store, which are directories. A server without data can leave plain files there.
has_data() {
    local member=$setting_data_dir/member
    [ -e "$member" ] || return 1
    # A directory that cannot be read is not empty.
    member=$(find -H "$member" -mindepth 1 -maxdepth 1 ! -type f -print -quit) || return 0
    [ -n "$member" ]
}

cluster_size() { wc -w <<<"${setting_initial_cluster//,/ }"; }

other_peer_urls() {
    local entry
    for entry in ${setting_initial_cluster//,/ }; do
        [ "${entry%%=*}" = "$setting_name" ] || echo "${entry#*=}"
    done
}

# Asks the other members, at the client port of this one. Sets `endpoint` to one with a quorum, and the variables `own_…`
# to this member's entry there. They are empty without an entry.
find_cluster() {
    local peer members listen=${ETCD_LISTEN_CLIENT_URLS%%,*}
    for peer in $(other_peer_urls); do
        endpoint=${listen%%://*}://$(host_of "$peer"):${listen##*:}
        if ! members=$(members_at "$endpoint" 2>&1); then
            [[ $members != *"authentication failed"* ]] || log "$endpoint rejects ETCD_ROOT_PASSWORD"
            [[ $members != *certificate* ]] || log "cannot verify $endpoint; set ETCDCTL_CACERT to the members' CA: $members"
            continue
        fi
        # On a shared host, that port can belong to another cluster.
        [[ $members == *[\|,]"$peer"[\|,]* ]] || continue
        while IFS='|' read -r own_id own_status _ own_urls _ own_is_learner; do
            [[ ,$own_urls, != *,"${setting_peer_urls%%,*}",* ]] || break
        done <<<"$members"
        return 0
    done
    return 1
}

# Gives a member without data an unused ID in the cluster that find_cluster has found.
enroll() {
    # A running server may have joined in the meantime, and the entry is then its own.
    if has_data || [ "$own_status" = unstarted ]; then return 0; fi
    if [ -n "$own_id" ]; then
        log "the data directory is empty; replacing member $own_id, which must not vote again without its data"
        ctl_at "$endpoint" member remove "$own_id" >&2 || return 1
    fi
    touch "$JOINING" && sync "$setting_data_dir" || exit 1
    log "joining the cluster at $endpoint as a learner"
    ctl_at "$endpoint" member add "$setting_name" --learner --peer-urls="$setting_peer_urls" >/dev/null
}

promote() {
    find_cluster && [ -n "$own_id" ] || return 1
    [ "$own_is_learner" = false ] || ctl_at "$endpoint" member promote "$own_id" >&2 || return 1
    rm "$JOINING"
}

# Makes room for a new member, and keeps the data of the removed one.
set_data_aside() {
    local aside record=${setting_data_dir%/*}/member_removal.log
    aside=$setting_data_dir.removed-$(date -u +%Y%m%dT%H%M%S)
    mv -T "$setting_data_dir" "$aside"
    # Bitnami's image would delete the new data if it found its record of this removal.
    [ ! -e "$record" ] || mv "$record" "$aside/"
    log "the cluster has removed the member of this volume; its data is in $aside until you delete it"
}
