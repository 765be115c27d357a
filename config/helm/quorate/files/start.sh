#!/usr/bin/env bash
# Starts the member of one pod. The arguments are flags for quorate.
#
# Beside common.sh's variables, the manifest sets POD_NAME, PEER_SCHEME, RESTORE, AUTH, VOLUME for the member's volume, and
# POD_DIR for a directory that is deleted with the pod. With VOTERS, the pods from that number on are replicas.
# MEMORY_REQUEST has the bytes that a container without a memory limit requests.
set -euo pipefail
. "$(dirname "$0")/common.sh"

# Gives the volume to the member that starts with these flags.
assign() {
    printf '%s\n' --initial-cluster-state=existing "$@" >"$VOLUME/first-flags.new" &&
        sync "$VOLUME/first-flags.new" && mv "$VOLUME/first-flags.new" "$VOLUME/first-flags" && sync "$VOLUME"
}

# Images up to 0.5 store the founder's flags, and would found a second cluster with them after a loss of the data.
flags=()
[ ! -e "$VOLUME/first-flags" ] || mapfile -t flags <"$VOLUME/first-flags"
if [ "${flags[0]:-}" = --initial-cluster-state=new ]; then
    assign "${flags[@]:1}" || log "cannot update $VOLUME/first-flags"
fi

exec quorate container chart start "$@"
