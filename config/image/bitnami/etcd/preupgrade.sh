#!/bin/bash
# The chart's hook before an upgrade: removes the members whose pods the upgrade will delete. The cluster may still run etcd.
# In this job, ETCD_INITIAL_CLUSTER has the client URLs of the pods that stay.
set -euo pipefail
. "$(dirname "$0")/../libetcd.sh"
. "$(dirname "$0")/../etcd-env.sh"

ATTEMPTS=10
read -r -a staying <<<"$(initial_members)"
# A chart that is scaled to zero keeps its members for later.
[ ${#staying[@]} != 0 ] || exit 0
names=("${staying[@]%%=*}")

remove_surplus_at() {
    local members id urls pod
    members=$(members_at "$1") || return 1
    while IFS='|' read -r id _ pod urls _; do
        # A member that has never started has no name. Members outside the StatefulSet, such as replicas, stay.
        [ -n "$pod" ] || pod=$(host_of "$urls" | cut -d . -f 1)
        [[ $pod =~ ^"${names[0]%-*}"-[0-9]+$ && " ${names[*]} " != *" $pod "* ]] || continue
        log "removing the member of $pod"
        ctl_at "$1" member remove "$id" || return 1
    done <<<"$members"
}

sleep "${ETCD_PREUPGRADE_START_DELAY:-0}"
for ((attempt = 0; attempt < ATTEMPTS; attempt++)); do
    for url in "${staying[@]#*=}"; do
        if remove_surplus_at "$url"; then exit 0; fi
    done
    sleep 2
done
fail "cannot list or remove the members; bring the quorum back, or skip this step with preUpgradeJob.enabled=false"
