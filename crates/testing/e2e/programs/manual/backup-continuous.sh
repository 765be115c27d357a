# shellcheck shell=bash
# The continuous backup, from its setup to its restores. The cluster begins without a backup.
edit '/^backup:/,/encryption-key-file:/d' node1 node2 node3
rm node?/etc/quorate/backup.key
CLIENT_ENDPOINTS=$ETCDCTL_ENDPOINTS start_cluster

# Continuous backup
# These machines are not the setup's, so the test takes the steps of `setup apply` itself. operations.sh runs that.
restart() { for name; do MACHINE=$name systemctl restart; done; }
take 'settings:'
for name in node1 node2 node3; do localize "$COMMAND" | sed '1d; s/^  //' >>"$(settings $name)"; done
take 'quorateutl setup apply'
# Two members that get the setting within a second can each begin a timeline, and the page shows only one.
restart node1
await is_uploaded
restart node2 node3

# Encrypt the backup
take '(umask 077; openssl rand'
eval "$COMMAND"
KEY=$WORK/quorate-setup/secrets/backup.key
edit "/^backup:/a\\  encryption-key-file: $KEY" node1 node2 node3
take 'quorateutl setup apply'
restart node1 node2 node3
for words in 'backup verify' 'backup prune' 'backup snapshot' 'restore-prefix /app/' 'quorateutl restore'; do
    substitute "$words" "$words --encryption-key-file $KEY"
done

# The mistake that the restores undo.
put /app/changed saved
put /app/deleted saved
await is_uploaded
substitute 2026-12-18T16:45:00Z "$(date -u +%FT%T.%3NZ)"
await quoratectl del /app/deleted
put /app/changed newer
await is_uploaded

# Check the backup
poll 'quorateutl backup list'
poll 'quorateutl backup verify'
poll 'quorateutl backup verify'

# Point-in-time recovery
run 'quorateutl restore'
run 'quorateutl snapshot status'
printed REVISION

# Restore one prefix
run 'quorateutl backup restore-prefix'
await has_value /app/deleted ''
run 'quorateutl backup restore-prefix'
poll 'quoratectl get'
await has_value /app/deleted saved
await has_value /app/changed newer

# Delete old backups
run 'quorateutl backup prune'
run 'quorateutl backup prune'
printed '^Deleted'
run 'quorateutl backup snapshot'

# Choose a timeline. A test machine runs the restored data with the same destination.
substitute TIMELINE "$(quorateutl backup list --from bucket -w json | grep -oP '"timeline":"\K[^"]+' | tail -n 1)"
provision b1
cp "$KEY" b1/etc/quorate
quorateutl snapshot restore node1/backup.db --data-dir b1/var/lib/quorate --name b1 \
    --initial-cluster b1=https://10.1.0.1:2380 --initial-advertise-peer-urls https://10.1.0.1:2380 2>/dev/null
start b1
is_reported() { quoratectl endpoint status | grep 'two conflicting timelines'; }
await is_reported
end TERM b1
fails quorateutl backup verify --from bucket --quick 2>/dev/null
poll 'quoratectl put'
await is_uploaded
poll 'quorateutl backup list'
printed "${VALUES[TIMELINE]}"
run 'quorateutl backup choose'
poll 'quorateutl backup verify'
