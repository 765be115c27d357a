# shellcheck shell=bash
# "Restore on start" of rare-recoveries.md, and snapshots.md.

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

# Back up every six hours
take '#!/bin/sh'
localize "$COMMAND" >node1/usr/local/bin/quorate-backup
chmod +x node1/usr/local/bin/quorate-backup
cp certs/root.{pem,key} node1/etc/quorate
# cron does not have the password.
unset ETCDCTL_USER
run /usr/local/bin/quorate-backup
quorateutl snapshot status node1/var/backups/quorate/*.db
run "echo '0 */6"
log_in
