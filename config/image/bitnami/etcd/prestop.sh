#!/bin/bash
# Older charts call this whenever a pod ends. It cannot tell a restart from a scale-down, and a removal at each restart would
# discard the member's data. The server hands its leadership over by itself.
echo "prestop.sh: the member stays in the cluster; to shrink the cluster, run 'etcdctl member remove' first" >&2
