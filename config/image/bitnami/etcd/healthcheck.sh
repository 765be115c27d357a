#!/bin/bash
# The chart's probe: whether this member reaches a quorum.
set -euo pipefail
. "$(dirname "$0")/../libetcd.sh"
. "$(dirname "$0")/../etcd-env.sh"

ctl_at "${ETCD_ADVERTISE_CLIENT_URLS%%,*}" endpoint health
