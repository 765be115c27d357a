# shellcheck shell=bash
# docs/recover/outage.md up to the forced recovery, and docs/recover/restore.md.
start_cluster

# No quorum
end KILL node2 node3
poll 'quoratectl top'
poll 'quoratectl events'
run 'systemctl start' node2 node3
poll 'quoratectl endpoint health'
check_clients
EARLY=$(eventually newest_revision)

# No member responds
put greeting saved
await is_uploaded
end KILL node1 node2 node3
STATUS=3 run 'systemctl status' node1 node2 node3
run journalctl node1 node2 node3

# Restore the whole cluster
run 'systemctl stop' node1 node2 node3
run 'quorateutl member restore'
substitute PLAN "$(grep -oP -e '--plan \K.*' printed)"
run 'quorateutl member restore' node2 node3
run 'systemctl start' node1 node2 node3
poll 'quoratectl endpoint health'
await has_value greeting saved
put greeting restored
check_clients

# A second restore, of an earlier state.
end TERM node1 node2 node3
quorateutl member restore --config-file "$(settings node1)" --to-revision "$EARLY" >printed
restore_others
start node1 node2 node3
await has_value greeting hello
check_clients

# It is undone, and the backup follows without a choice of the timeline.
restore_newest 1
await has_value greeting restored
await is_uploaded
await quorateutl backup verify --config-file "$(settings node1)" --quick
[ "$(cd node2/var/lib/quorate && echo *)" = 'member set-aside-1 set-aside-2 set-aside-3' ]
