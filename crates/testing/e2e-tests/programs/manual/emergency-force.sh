# shellcheck shell=bash
# emergency.md, from the force to the way back.
start_cluster

# Continue from one member
healthy node1
end KILL node2 node3
STATUS=1 poll 'quoratectl endpoint status'
printed 'RAFT INDEX'
run 'systemctl stop'
run 'cp -a'
edit '1i force-new-cluster: true' node1
run 'systemctl start'
poll 'quoratectl member list'
edit '/^force-new-cluster:/d' node1
await has_value greeting hello
put greeting forced
replace node2
replace node3

# Replace one member. The last procedure needs the directory from before the force.
mv node3/var/lib/quorate.old node3/before
run 'systemctl stop' node3
run 'mv -T' node3
poll 'quoratectl member list'
substitute OLD_ID "$(id_of node3)"
poll 'quoratectl member remove'
poll 'quoratectl member add'
run 'systemctl start' node3
substitute NEW_ID "$(id_of node3)"
poll 'quoratectl member promote'
poll 'quoratectl endpoint health'
await are_voters node1 node2 node3
rm -r node3/var/lib/quorate.old
mv node3/before node3/var/lib/quorate.old

# Go back
run 'systemctl stop' node1 node2 node3
run 'mv -T /var/lib/quorate ' node1 node2 node3
run 'mv -T /var/lib/quorate.old' node1 node2 node3
run 'systemctl start' node1 node2 node3
poll 'quoratectl endpoint health'
await has_value greeting hello
