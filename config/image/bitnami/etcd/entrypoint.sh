#!/bin/bash
# Runs any command with the variables of Bitnami's image.
set -euo pipefail
. "$(dirname "$0")/../etcd-env.sh"

# Also within a command for a shell.
server_command='(^|[[:space:]/;&])(etcd|quorate)([[:space:];&]|$)'
if [[ -n ${ETCD_ROOT_PASSWORD:-} && $* =~ $server_command && $* != *run.sh* ]]; then
    echo "WARNING: the command ${BASH_REMATCH[2]} ignores ETCD_ROOT_PASSWORD; to enable authentication, run ${0%/*}/run.sh instead" >&2
fi
exec "$@"
