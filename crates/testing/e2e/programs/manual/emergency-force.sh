# shellcheck shell=bash
# "Continue from one member", "Replace one member" and "Undo a recovery".
start_cluster

# Continue from one member. The clients have seen writes that the survivor lacks.
healthy node1
end KILL node1
put greeting newest
check_clients
healthy node2 node3
end KILL node2 node3
run 'systemctl stop'
run 'quorateutl member export'
run 'quorateutl member force'
run 'systemctl start'
poll 'quoratectl member list'
check_clients
await has_value greeting hello
put greeting forced
replace node2
replace node3

# The request must not force the survivor again.
[ ! -e node1/var/lib/quorate/member/force ]

# Replace one member
run 'systemctl stop' node3
run 'quorateutl member set-aside' node3
poll 'quoratectl member remove'
poll 'quoratectl member add'
run 'systemctl start' node3
poll 'quoratectl member promote'
poll 'quoratectl endpoint health'
await are_voters node1 node2 node3
check_clients

# Undo the recovery
run 'systemctl stop' node1 node2 node3
run 'quorateutl member export' node2
run 'quorateutl member restore' node2
MACHINE=node2 restore_others previous.db
run 'systemctl start' node1 node2 node3
await has_value greeting newest
check_clients
