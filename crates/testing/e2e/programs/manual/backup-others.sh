# shellcheck shell=bash
# "Restore on start" of docs/recover/rare.md, and "Snapshot files" of docs/operate/backup.md.

# Restore on start
edit '/^backup:/a\  restore-on-start: true' node1 node2 node3
run 'quorateutl backup init'
run 'systemctl start' node1 node2 node3
start_cluster
put greeting saved
await is_uploaded
lose_disk node1 node2 node3
start node1 node2 node3
await has_value greeting saved
healthy node1 node2 node3

# Snapshot files
poll 'quoratectl --command-timeout=1h snapshot save'
run 'quorateutl snapshot status'
