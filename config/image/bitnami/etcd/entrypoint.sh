#!/bin/bash
# Runs any command with the variables of Bitnami's image.
set -euo pipefail
. "$(dirname "$0")/../etcd-env.sh"

if [[ -n ${ETCD_ROOT_PASSWORD:-} && ${1:-} =~ (^|/)(etcd|quorate)$ ]]; then
    echo "WARNING: the command $1 ignores ETCD_ROOT_PASSWORD; to enable authentication, run ${0%/*}/run.sh instead" >&2
fi
exec "$@"
