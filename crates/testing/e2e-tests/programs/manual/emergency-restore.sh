# shellcheck shell=bash
# emergency.md, up to the restore of the whole cluster.
start_cluster

# No quorum
end KILL node2 node3
poll 'quoratectl top'
poll 'quoratectl events'
run 'systemctl start' node2 node3
poll 'quoratectl endpoint health'

# No member responds
put greeting saved
await is_uploaded
end KILL node1 node2 node3
STATUS=3 run 'systemctl status' node1 node2 node3
run journalctl node1 node2 node3

# Restore the whole cluster
run 'systemctl stop' node1 node2 node3
run 'quorateutl restore'
cp node1/backup.db node2
cp node1/backup.db node3
run 'mv -T' node1 node2 node3
take 'quorateutl snapshot restore'
for name in node1 node2 node3; do
    substitute '--name node1' "--name $name"
    substitute '-urls https://10.0.0.1' "-urls https://${ADDRESSES[$name]}"
    on $name
done
run chown node1 node2 node3
run 'systemctl start' node1 node2 node3
poll 'quoratectl endpoint health'
await has_value greeting saved
