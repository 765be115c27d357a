# shellcheck shell=bash
# "Add a replica by hand", and docs/operate/replicas.md from "Standby sites" to the switch.
start_cluster

# Add a replica
provision b1 b2 b3
allow_standby node1 node2 node3 b1 b2 b3
for name in node1 node2 node3; do MACHINE=$name systemctl restart; done
edit '/^quota-backend-bytes:/d; /^initial-cluster-state:/s/new/existing/; 1i replica: true' b1
poll 'quoratectl member add'
poll 'sudo -u quorate quorate check' b1
run 'systemctl start' b1
await at b1 put greeting replica

# Switch sites
add_replicas b2 b3
poll 'quoratectl site switch b1 b2 b3 --dry-run'
await are_voters node1 node2 node3
run 'quoratectl site switch'
edit '/^replica:/d' b1 b2 b3
edit '1i replica: true' node1 node2 node3
poll 'quoratectl member list'
await are_voters b1 b2 b3
await has_value greeting replica
