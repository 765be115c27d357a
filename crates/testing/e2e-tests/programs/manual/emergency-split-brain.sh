# shellcheck shell=bash
# emergency.md, from the split brain on. node1 bootstraps an empty cluster while the others are down.
start_cluster
end TERM node2 node3
lose_disk node1
cp "$(settings node1)" node1/settings
edit '/^initial-cluster:/s/,.*//; /^initial-cluster-state:/s/existing/new/' node1
start node1
await at node1 put greeting wrong
start node2 node3
ETCDCTL_ENDPOINTS=$(urls node2 node3) put greeting right
STATUS=1 poll 'quoratectl endpoint health'

# Choose a side
poll 'quorateutl history show' node2
run 'quorateutl history keep' node2
await has_stopped node1
has_logged node1 'an operator has kept another history'
cp node1/settings "$(settings node1)"
replace node1
poll 'quoratectl endpoint health'
ETCDCTL_ENDPOINTS=$(urls node1) await has_value greeting right
