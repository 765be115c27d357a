# docs/reference/alerts.md tells what to do about each alert. Those of the first group have the names, limits and durations of
# etcd's own alerts.
#
# The runbook links open the manual that every member serves. Replace http://localhost:2379 with a client URL that your
# browser can reach.
#
# A cluster consists of the jobs NAME and NAME/replicas. Rules about a whole cluster group by the temporary label cluster_job,
# because rewriting job itself fails for a target that has been in both.
groups:
  - name: etcd
    rules:
      - alert: etcdMembersDown
        expr: |
          max by (job) (label_replace(
            count by (cluster_job) (label_replace(up{job=~"quorate(/.*)?"} == 0, "cluster_job", "$1", "job", "(.+?)(/replicas)?"))
            or count by (cluster_job) (sum by (cluster_job, To) (label_replace(
              rate(etcd_network_peer_sent_failures_total[2m]), "cluster_job", "$1", "job", "(.+?)(/replicas)?"
            )) > 0.01),
            "job", "$1", "cluster_job", "(.+)"
          ))
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} members are down, or the others cannot reach them"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#etcdmembersdown
      - alert: etcdInsufficientMembers
        # Each target has the role that it last reported. One that has disappeared, like a deleted pod, counts as down for a day.
        # It may have been removed on purpose, so the alert stays silent while there is a leader, which proves a quorum.
        # Among learners, only replicas are trusted on that: etcd's learners never notice that their leader is gone.
        expr: |
          max by (job) (label_replace(
            avg by (cluster_job) (label_replace(
              (up{job=~"quorate(/.*)?"} or 0 * last_over_time(up{job=~"quorate(/.*)?"}[1d]))
              unless last_over_time(etcd_server_is_learner[1d]) == 1,
              "cluster_job", "$1", "job", "(.+?)(/replicas)?"
            )) <= 0.5
            unless on (cluster_job) label_replace(
              etcd_server_has_leader == 1 unless (etcd_server_is_learner == 1 unless quorate_replica_lag_seconds),
              "cluster_job", "$1", "job", "(.+?)(/replicas)?"
            ),
            "job", "$1", "cluster_job", "(.+)"
          ))
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus finds neither a leader nor a majority of the voters of {{ $labels.job }}"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#etcdinsufficientmembers
      - alert: etcdNoLeader
        expr: etcd_server_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no leader and rejects writes"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#etcdnoleader
      - alert: etcdHighNumberOfLeaderChanges
        expr: max by (job) (increase(etcd_server_leader_changes_seen_total[15m]) unless last_over_time(etcd_server_is_learner[15m]) == 1) >= 4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} leader changes in 15 minutes: check disks and network"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#etcdhighnumberofleaderchanges
      # Other gRPC servers export the same metrics, so the last line of the next three expressions selects members and proxies.
      - alert: etcdHighNumberOfFailedGRPCRequests
        expr: |
          sum by (job, instance, grpc_service, grpc_method) (rate(grpc_server_handled_total{
            grpc_code=~"Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"
          }[5m]))
          / sum by (job, instance, grpc_service, grpc_method) (rate(grpc_server_handled_total[5m])) > 0.01
          and on (job, instance) (etcd_server_has_leader or etcd_grpc_proxy_events_coalescing_total)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the calls of {{ $labels.grpc_method }} on {{ $labels.instance }} fail"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#etcdhighnumberoffailedgrpcrequests
      - alert: etcdHighNumberOfFailedGRPCRequests
        expr: |
          sum by (job, instance, grpc_service, grpc_method) (rate(grpc_server_handled_total{
            grpc_code=~"Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"
          }[5m]))
          / sum by (job, instance, grpc_service, grpc_method) (rate(grpc_server_handled_total[5m])) > 0.05
          and on (job, instance) (etcd_server_has_leader or etcd_grpc_proxy_events_coalescing_total)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the calls of {{ $labels.grpc_method }} on {{ $labels.instance }} fail"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#etcdhighnumberoffailedgrpcrequests
      - alert: etcdGRPCRequestsSlow
        expr: |
          histogram_quantile(0.99, sum by (job, instance, grpc_service, grpc_method, le) (
            rate(grpc_server_handling_seconds_bucket{grpc_type="unary", grpc_method!="Defragment"}[5m])
          )) > 0.15
          and on (job, instance) (etcd_server_has_leader or etcd_grpc_proxy_events_coalescing_total)
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "the p99 of {{ $labels.grpc_method }} on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#etcdgrpcrequestsslow
      - alert: etcdMemberCommunicationSlow
        expr: histogram_quantile(0.99, rate(etcd_network_peer_round_trip_time_seconds_bucket[5m])) > 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the p99 of round trips from {{ $labels.instance }} to member {{ $labels.To }} is {{ $value | humanizeDuration }}"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#etcdmembercommunicationslow
      - alert: etcdHighNumberOfFailedProposals
        expr: rate(etcd_server_proposals_failed_total[15m]) > 5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} writes per second fail on {{ $labels.instance }}"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#etcdhighnumberoffailedproposals
      - alert: etcdHighFsyncDurations
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the p99 of log syncs on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#etcdhighfsyncdurations
      - alert: etcdHighFsyncDurations
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m])) > 1
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "the p99 of log syncs on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#etcdhighfsyncdurations
      - alert: etcdHighCommitDurations
        expr: histogram_quantile(0.99, rate(etcd_disk_backend_commit_duration_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the p99 of commits to the store on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#etcdhighcommitdurations
      - alert: etcdDatabaseQuotaLowSpace
        expr: etcd_mvcc_db_total_size_in_bytes / etcd_server_quota_backend_bytes > 0.95
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its storage quota: compact, or raise --quota-backend-bytes"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#etcddatabasequotalowspace
      - alert: etcdExcessiveDatabaseGrowth
        expr: predict_linear(etcd_mvcc_db_total_size_in_bytes[4h], 4 * 3600) > (etcd_server_quota_backend_bytes > 0) unless quorate_store_live_bytes
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "at this rate, {{ $labels.instance }} exceeds its storage quota within four hours"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#etcdexcessivedatabasegrowth
      - alert: etcdDatabaseHighFragmentationRatio
        expr: |
          etcd_mvcc_db_total_size_in_use_in_bytes / etcd_mvcc_db_total_size_in_bytes < 0.5
          and etcd_mvcc_db_total_size_in_use_in_bytes > 100 * 1024 * 1024
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "only {{ $value | humanizePercentage }} of the store of {{ $labels.instance }} is in use: defragment it"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#etcddatabasehighfragmentationratio
  - name: quorate
    rules:
      - alert: SlowLogSync
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the disk of {{ $labels.instance }} is too slow: the p99 of log syncs is {{ $value | humanizeDuration }}"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#slowlogsync
      - alert: LeaderHandedOver
        expr: increase(quorate_leader_handovers_total{reason!="priority"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has given up its leadership: {{ $labels.reason }}"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#leaderhandedover
      - alert: MemberLags
        expr: quorate_member_lagging == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is far behind the leader, or its log hangs"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#memberlags
      - alert: StoreFillsUp
        expr: (quorate_store_live_bytes or etcd_mvcc_db_total_size_in_bytes) / etcd_server_quota_backend_bytes > 0.8 or quorate_store_full_seconds < 86400
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "the store of {{ $labels.instance }} is near its quota, or will reach it within a day: see its log for the prefixes that grow"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#storefillsup
      - alert: QuotaNearLimit
        expr: quorate_quota_keys / quorate_quota_keys_limit > 0.9 or quorate_quota_bytes / quorate_quota_bytes_limit > 0.9 or quorate_quota_history_bytes / quorate_quota_history_bytes_limit > 0.9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.kind }} {{ $labels.name }} uses {{ $value | humanizePercentage }} of its quota"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#quotanearlimit
      - alert: BackupBehind
        expr: quorate_backup_pending_seconds > 120
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the continuous backup lacks the last {{ $value | humanizeDuration }} of {{ $labels.instance }}"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#backupbehind
      - alert: BackupNotRestorable
        # A restart resets quorate_backup_pending_seconds while the destination is unreachable, but not this.
        expr: time() - max_over_time(quorate_backup_restorable_timestamp_seconds[10m]) > 600
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has not confirmed for 25 minutes that the continuous backup restores its writes"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#backupnotrestorable
      - alert: CertificateExpiresSoon
        # The second condition spares certificates that are renewed every few days.
        expr: quorate_tls_certificate_not_after_timestamp_seconds - time() < 21 * 86400 and quorate_tls_certificate_not_after_timestamp_seconds - time() < (quorate_tls_certificate_not_after_timestamp_seconds - quorate_tls_certificate_not_before_timestamp_seconds) / 4
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "certificate {{ $labels.subject }} in {{ $labels.file }} on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#certificateexpiressoon
      - alert: ClientCertificateExpiresSoon
        expr: quorate_problem{kind="client_certificate_expires"} == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "the certificate of a client of {{ $labels.instance }} expires soon: the member's log names it"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#clientcertificateexpiressoon
      - alert: ServiceDown
        # A restarted member has forgotten the services without instances, so the third line remembers them.
        # Learners and members without a leader can have outdated keys.
        expr: |
          max by (job, prefix) (
            (quorate_service_instances
              or (last_over_time(quorate_service_instances[1d]) == 0 and max_over_time(quorate_service_instances[1d]) > 0))
            and on (job, instance) etcd_server_has_leader == 1
            unless on (job, instance) etcd_server_is_learner == 1
          ) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "the service {{ $labels.prefix }} has no instances"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#servicedown
      - alert: CorruptFiles
        expr: quorate_corruption_found == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "the {{ $labels.part }} of {{ $labels.instance }} is corrupt, and the member has not repaired it"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#corruptfiles
      - alert: MemberRepaired
        expr: time() - quorate_repair_last_timestamp_seconds < 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} had corrupt files and has repaired them: check its disk"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#memberrepaired
      - alert: FilesNotVerified
        # The last line spares a new member, whose timestamp is 0 until its first verification.
        expr: |
          time() - quorate_verification_last_success_timestamp_seconds > ignoring (part) group_left 2 * (quorate_verification_interval_seconds > 0) + 7200
          and on (job, instance) quorate_verification_interval_seconds offset 30m
        for: 3h
        labels: {severity: warning}
        annotations:
          summary: "the {{ $labels.part }} of {{ $labels.instance }} has not been verified in time"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#filesnotverified
      - alert: StoreWritesStalled
        expr: avg_over_time(quorate_store_write_stalled[10m]) > 0.1 and quorate_store_write_stalled
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the storage engine of {{ $labels.instance }} delays writes"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#storewritesstalled
      - alert: ReplicaLags
        expr: min_over_time(quorate_replica_lag_seconds[1m]) > 1
        labels: {severity: warning}
        annotations:
          summary: "the replica {{ $labels.instance }} lags by {{ $value | humanizeDuration }}"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#replicalags
      - alert: SplitBrain
        expr: quorate_split_brain == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} and a diverged member both take writes"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#splitbrain
      - alert: DivergedPeer
        expr: quorate_diverged_peers > 0 unless quorate_split_brain == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} meets a diverged member"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#divergedpeer
      - alert: StoreFull
        expr: quorate_problem{kind="store_full"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} rejects writes, because the alarm NOSPACE is active"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#storefull
      - alert: DataDiffers
        expr: quorate_problem{kind="data_differs"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} rejects requests, because the alarm CORRUPT is active"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#datadiffers
      - alert: DiskFillsUp
        expr: quorate_problem{kind="disk_fills_up"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has less than a tenth of its disk free"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#diskfillsup
      - alert: MemoryNearLimit
        expr: quorate_problem{kind="memory_near_limit"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses most of its memory limit"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#memorynearlimit
      - alert: ClientsLimited
        expr: quorate_problem{kind="clients_limited"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} rejects clients that exceed their limits"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#clientslimited
      - alert: AuthFailures
        expr: quorate_problem{kind="auth_failures"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps rejecting logins or lease renewals"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#authfailures
      - alert: OpenPeerPort
        expr: quorate_problem{kind="open_peer_port"} == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Anyone who can reach the peer port of {{ $labels.instance }} has full access"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#openpeerport
      - alert: SettingsMismatch
        expr: quorate_problem{kind="settings"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The settings of {{ $labels.instance }} don't match its cluster"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#settingsmismatch
      - alert: BackgroundTaskFailing
        expr: quorate_problem{kind="failing_work"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps failing in its background work"
          runbook_url: http://localhost:2379/console/docs/reference/alerts.md#backgroundtaskfailing
