# How long you can undo a change. Remove this line for Kubernetes, which compacts by itself.
auto-compaction-retention: 7d
# Discard the oldest history earlier if the store or its disk is nearly full.
compact-when-full: true
# Writes fail when the store reaches this size.
quota-backend-bytes: 8GiB
# Room for three replicas, and for a member that joins.
max-learners: 4
# Log all requests except reads. The rotated files take up to 1.2 GB. The journal would drop records under load.
audit:
  output: /var/log/quorate/audit.log
