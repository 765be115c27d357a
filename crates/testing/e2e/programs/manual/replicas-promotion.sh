# shellcheck shell=bash
# docs/operate/replicas.md, from the promotion on.
provision b1 b2 b3
allow_standby node1 node2 node3 b1 b2 b3
start_cluster
add_replicas b1 b2 b3
# A replica knows the age of its data once it has measured its lag.
have_lags() { [ "$(quoratectl member list 2>&1 | grep -c '^Replica .* lags by')" = 3 ]; }
await have_lags

# Promote the standby
end KILL node1 node2 node3
run 'systemctl stop' node1 node2 node3
run 'export ETCDCTL_ENDPOINTS'
poll 'quoratectl site promote --dry-run'
run 'quoratectl site promote'
edit '/^replica:/d' b1 b2 b3
poll 'quoratectl endpoint health'
await are_voters b1 b2 b3
await has_value greeting hello
put greeting promoted
check_clients

# When the old site returns
start node1 node2 node3
for name in node1 node2 node3; do
    await has_stopped $name
    has_logged $name 'was promoted, and continues without'
done
run 'systemctl stop' node1 node2 node3
run 'quorateutl member set-aside' node1 node2 node3
edit '/^initial-cluster:/{s/node/b/g; s/10\.0\.0/10.1.0/g}' node1 node2 node3
add_replicas node1 node2 node3
poll 'quoratectl site switch'
poll 'quoratectl member list'
await are_voters node1 node2 node3
await has_value greeting promoted
