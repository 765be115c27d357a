#!/bin/bash
# Does all that run.sh does before it starts the server, so that a command in between finds the data and the root password.
set -euo pipefail

# Compose files give the volume to this user. It is not part of the image, because derived images add it themselves.
# Outside the image, as in tests, the machine's users stay as they are.
if [[ $EUID = 0 && -d /opt/bitnami/etcd ]]; then
    getent group etcd >/dev/null || groupadd etcd
    getent passwd etcd >/dev/null || useradd --gid etcd etcd
fi

only_prepares=yes
. "$(dirname "$0")/run.sh"
