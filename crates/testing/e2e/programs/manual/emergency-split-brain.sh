# shellcheck shell=bash
# docs/recover/split-brain.md. node1 bootstraps an empty cluster while the others are down.
# The clients use only node1, so they are on the side that loses.
CLIENT_ENDPOINTS=$(urls node1) start_cluster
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
poll 'quorateutl split-brain show' node2
run 'quorateutl split-brain keep' node2
await has_stopped node1
has_logged node1 'an operator has kept the other side'
cp node1/settings "$(settings node1)"
replace node1
poll 'quoratectl endpoint health'
ETCDCTL_ENDPOINTS=$(urls node1) await has_value greeting right
# The split brain itself has handed out low tokens. From here on, each must exceed all of them.
sort -n -u -o tokens tokens
check_clients

# Sides without contact. node3 is forced at a new address.
end TERM node3
ADDRESSES+=([node3]=10.0.0.4)
provision node3
edit 's/10.0.0.3/10.0.0.4/; /^initial-cluster-state:/s/new/existing/; 1i force-new-cluster: true' node3
start node3
await at node3 put order lost
healthy node1 node2
ETCDCTL_ENDPOINTS=$(urls node1 node2 node3)
export ETCDCTL_ENDPOINTS
warns() { [[ $(quoratectl "$@" 2>&1) == *'separate quorums'* ]]; }
poll 'quoratectl endpoint health'
await warns endpoint status
await warns top
ETCDCTL_ENDPOINTS=$(urls node3) run 'quoratectl get'
grep -qx lost node1/other.txt
run 'systemctl stop' node3
edit '/^force-new-cluster:/d' node3
await quoratectl member remove "$(ADDRESSES+=([node3]=10.0.0.3) && id_of node3)"
# Its new certificate has the old name, so the other members keep running.
replace node3
healthy node1 node2 node3
fails warns endpoint health
restore_newest '' --initial-cluster "$(sed -n 's/^initial-cluster: //p' "$(settings node3)")"
