#!/bin/bash
# Runs any command with the variables of Bitnami's image.
set -euo pipefail
. "$(dirname "$0")/../etcd-env.sh"

exec "$@"
