# promtool test rules alerts.test.yml
rule_files: [alerts.yml]
evaluation_interval: 5m
tests:
  # Time starts at 0. A day has 86400 seconds.
  - interval: 5m
    input_series:
      # Valid for a year, until day 22.
      - series: quorate_tls_certificate_not_before_timestamp_seconds{instance="m1",file="year.pem",subject="CN=year"}
        values: -29635200+0x900
      - series: quorate_tls_certificate_not_after_timestamp_seconds{instance="m1",file="year.pem",subject="CN=year"}
        values: 1900800+0x900
      # Valid for three days.
      - series: quorate_tls_certificate_not_before_timestamp_seconds{instance="m1",file="short.pem",subject="CN=short"}
        values: 0+0x900
      - series: quorate_tls_certificate_not_after_timestamp_seconds{instance="m1",file="short.pem",subject="CN=short"}
        values: 259200+0x900
    alert_rule_test:
      - eval_time: 1d
        alertname: CertificateExpiresSoon
      - eval_time: 2d
        alertname: CertificateExpiresSoon
        exp_alerts:
          - exp_labels: &year {severity: warning, instance: m1, file: year.pem, subject: CN=year}
            exp_annotations:
              summary: certificate CN=year in year.pem on m1 expires in 20d 0h 0m 0s
              runbook_url: &runbook http://localhost:2379/console/docs/reference/alerts.md#certificateexpiressoon
      # The short one was not renewed, and has expired.
      - eval_time: 3d1h
        alertname: CertificateExpiresSoon
        exp_alerts:
          - exp_labels: *year
            exp_annotations:
              summary: certificate CN=year in year.pem on m1 expires in 18d 23h 0m 0s
              runbook_url: *runbook
          - exp_labels: {severity: warning, instance: m1, file: short.pem, subject: CN=short}
            exp_annotations:
              summary: certificate CN=short in short.pem on m1 expires in -1h 0m 0s
              runbook_url: *runbook
  # Only m1 has compact-when-full.
  - interval: 5m
    input_series:
      - series: etcd_server_quota_backend_bytes{instance="m1"}
        values: 100+0x12
      - series: etcd_server_quota_backend_bytes{instance="m2"}
        values: 100+0x12
      - series: etcd_mvcc_db_total_size_in_bytes{instance="m1"}
        values: 81+1x8
      - series: etcd_mvcc_db_total_size_in_bytes{instance="m2"}
        values: 85+0x12
      - series: quorate_store_live_bytes{instance="m1"}
        values: 10+0x12
    alert_rule_test:
      - eval_time: 40m
        alertname: etcdExcessiveDatabaseGrowth
      - eval_time: 40m
        alertname: StoreFillsUp
        exp_alerts:
          - exp_labels: {severity: warning, instance: m2}
            exp_annotations:
              summary: "the store of m2 is near its quota, or will reach it within a day: see its log for the prefixes that grow"
              runbook_url: http://localhost:2379/console/docs/reference/alerts.md#storefillsup
  - interval: 5m
    input_series:
      - series: quorate_quota_history_bytes{kind="prefix",name="/a/"}
        values: 50 95+0x5
      - series: quorate_quota_history_bytes_limit{kind="prefix",name="/a/"}
        values: 100+0x6
    alert_rule_test:
      - eval_time: 5m
        alertname: QuotaNearLimit
      - eval_time: 20m
        alertname: QuotaNearLimit
        exp_alerts:
          - exp_labels: {severity: warning, kind: prefix, name: /a/}
            exp_annotations:
              summary: prefix /a/ uses 95% of its quota
              runbook_url: http://localhost:2379/console/docs/reference/alerts.md#quotanearlimit
  - interval: 1m
    input_series:
      - series: quorate_leader_handovers_total{instance="m1",reason="stalled_store"}
        values: 0+0x4 1+0x30
      - series: quorate_leader_handovers_total{instance="m2",reason="priority"}
        values: 0+1x30
      - series: quorate_member_lagging{instance="m1"}
        values: 0+0x4 1+0x7 0+0x20
    alert_rule_test:
      - eval_time: 4m
        alertname: LeaderHandedOver
      - eval_time: 6m
        alertname: LeaderHandedOver
        exp_alerts:
          - exp_labels: {severity: warning, instance: m1, reason: stalled_store}
            exp_annotations:
              summary: "m1 has given up its leadership: stalled_store"
              runbook_url: http://localhost:2379/console/docs/reference/alerts.md#leaderhandedover
      - eval_time: 25m
        alertname: LeaderHandedOver
      - eval_time: 10m
        alertname: MemberLags
        exp_alerts:
          - exp_labels: {severity: warning, instance: m1}
            exp_annotations:
              summary: m1 is far behind the leader, or its log hangs
              runbook_url: http://localhost:2379/console/docs/reference/alerts.md#memberlags
      - eval_time: 15m
        alertname: MemberLags
  - interval: 1m
    input_series:
      - series: quorate_corruption_found{instance="m1",part="store"}
        values: 1+0x20
      - series: quorate_repair_last_timestamp_seconds{instance="m1"}
        values: 60+0x20
      - series: quorate_store_write_stalled{instance="m1"}
        values: 1+0x20
      - series: quorate_verification_last_success_timestamp_seconds{instance="m1",part="store"}
        values: 0+0x400
      - series: quorate_verification_interval_seconds{instance="m1"}
        values: 600+0x400
      - series: quorate_verification_last_success_timestamp_seconds{instance="off",part="store"}
        values: 0+0x400
      - series: quorate_verification_interval_seconds{instance="off"}
        values: 0+0x400
    alert_rule_test:
      - eval_time: 10m
        alertname: CorruptFiles
        exp_alerts:
          - exp_labels: {severity: critical, instance: m1, part: store}
            exp_annotations:
              summary: "the store of m1 is corrupt, and the member has not repaired it"
              runbook_url: http://localhost:2379/console/docs/reference/alerts.md#corruptfiles
      - eval_time: 10m
        alertname: MemberRepaired
        exp_alerts:
          - exp_labels: {severity: warning, instance: m1}
            exp_annotations:
              summary: "m1 had corrupt files and has repaired them: check its disk"
              runbook_url: http://localhost:2379/console/docs/reference/alerts.md#memberrepaired
      - eval_time: 10m
        alertname: StoreWritesStalled
        exp_alerts:
          - exp_labels: {severity: warning, instance: m1}
            exp_annotations:
              summary: "the storage engine of m1 delays writes"
              runbook_url: http://localhost:2379/console/docs/reference/alerts.md#storewritesstalled
      - eval_time: 6h
        alertname: FilesNotVerified
        exp_alerts:
          - exp_labels: {severity: warning, instance: m1, part: store}
            exp_annotations:
              summary: "the store of m1 has not been verified in time"
              runbook_url: http://localhost:2379/console/docs/reference/alerts.md#filesnotverified
  - interval: 15s
    input_series:
      - series: quorate_replica_lag_seconds{instance="r1"}
        values: 0.06x8 5x20
      - series: quorate_replica_lag_seconds{instance="r2"}
        values: 0.06x19 5 0.06x10
    alert_rule_test:
      - eval_time: 5m
        alertname: ReplicaLags
        exp_alerts:
          - exp_labels: {severity: warning, instance: r1}
            exp_annotations:
              summary: "the replica r1 lags by 5s"
              runbook_url: http://localhost:2379/console/docs/reference/alerts.md#replicalags
  - interval: 1m
    input_series:
      - series: quorate_diverged_peers{instance="m1"}
        values: 1x10
      - series: quorate_split_brain{instance="m1"}
        values: 1x10
      - series: quorate_diverged_peers{instance="m2"}
        values: 1x10
      - series: quorate_split_brain{instance="m2"}
        values: 0x10
    alert_rule_test:
      - eval_time: 6m
        alertname: SplitBrain
        exp_alerts:
          - exp_labels: {severity: critical, instance: m1}
            exp_annotations:
              summary: "m1 and a diverged member both take writes"
              runbook_url: http://localhost:2379/console/docs/reference/alerts.md#splitbrain
      - eval_time: 6m
        alertname: DivergedPeer
        exp_alerts:
          - exp_labels: {severity: warning, instance: m2}
            exp_annotations:
              summary: "m2 meets a diverged member"
              runbook_url: http://localhost:2379/console/docs/reference/alerts.md#divergedpeer
  - interval: 1m
    input_series:
      - series: quorate_problem{instance="m1", kind="store_full"}
        values: 1x10
      - series: quorate_problem{instance="m1", kind="data_differs"}
        values: 0x10
    alert_rule_test:
      - eval_time: 5m
        alertname: DataDiffers
        exp_alerts: []
      - eval_time: 5m
        alertname: StoreFull
        exp_alerts:
          - exp_labels: {severity: critical, instance: m1, kind: store_full}
            exp_annotations:
              summary: "m1 rejects writes, because the alarm NOSPACE is active"
              runbook_url: http://localhost:2379/console/docs/reference/alerts.md#storefull
  - name: a cluster that never started has no quorum, whatever another cluster does
    interval: 1m
    input_series:
      - series: up{job="quorate/a",instance="m1"}
        values: 0x10
      - series: up{job="quorate",instance="m1"}
        values: 1x10
      - series: etcd_server_has_leader{job="quorate",instance="m1"}
        values: 1x10
    alert_rule_test:
      - eval_time: 10m
        alertname: etcdInsufficientMembers
        exp_alerts:
          - exp_labels: {severity: critical, job: quorate/a}
            exp_annotations:
              summary: "Prometheus finds neither a leader nor a majority of the voters of quorate/a"
              runbook_url: http://localhost:2379/console/docs/reference/alerts.md#etcdinsufficientmembers
  - name: a pod may change its address, but must not disappear
    interval: 1m
    input_series:
      - series: up{job="quorate",instance="old"}
        values: 1 stale
      - series: up{job="quorate",instance="new"}
        values: _ 1x15 stale
      - series: etcd_server_has_leader{job="quorate",instance="new"}
        values: _ 1x15 stale
    alert_rule_test:
      - eval_time: 15m
        alertname: etcdInsufficientMembers
      - eval_time: 12h
        alertname: etcdInsufficientMembers
        exp_alerts:
          - exp_labels: {severity: critical, job: quorate}
            exp_annotations:
              summary: "Prometheus finds neither a leader nor a majority of the voters of quorate"
              runbook_url: http://localhost:2379/console/docs/reference/alerts.md#etcdinsufficientmembers
  - name: learners of etcd neither vote nor prove that there is a leader
    interval: 1m
    input_series:
      - series: up{job="quorate",instance="m1"}
        values: 0x10
      - series: up{job="quorate",instance="l1"}
        values: 1x10
      - series: etcd_server_is_learner{job="quorate",instance="l1"}
        values: 1x10
      - series: etcd_server_has_leader{job="quorate",instance="l1"}
        values: 1x10
      - series: up{job="quorate",instance="l2"}
        values: 1x10
      - series: etcd_server_is_learner{job="quorate",instance="l2"}
        values: 1x10
      - series: etcd_server_has_leader{job="quorate",instance="l2"}
        values: 1x10
    alert_rule_test:
      - eval_time: 10m
        alertname: etcdInsufficientMembers
        exp_alerts:
          - exp_labels: {severity: critical, job: quorate}
            exp_annotations:
              summary: "Prometheus finds neither a leader nor a majority of the voters of quorate"
              runbook_url: http://localhost:2379/console/docs/reference/alerts.md#etcdinsufficientmembers
  - name: a dead replica is no lost quorum
    interval: 1m
    input_series:
      - series: up{job="quorate/replicas",instance="r1"}
        values: 1 0x30
      - series: etcd_server_is_learner{job="quorate/replicas",instance="r1"}
        values: 1 stale
    alert_rule_test:
      - eval_time: 30m
        alertname: etcdInsufficientMembers
      - eval_time: 30m
        alertname: etcdMembersDown
        exp_alerts:
          - exp_labels: {severity: warning, job: quorate}
            exp_annotations:
              summary: "1 members are down, or the others cannot reach them"
              runbook_url: http://localhost:2379/console/docs/reference/alerts.md#etcdmembersdown
  - name: a promoted replica votes, and may move to the other job
    interval: 1m
    input_series:
      - series: up{job="quorate/replicas",instance="r1"}
        values: 1x5 0x10 stale
      - series: etcd_server_is_learner{job="quorate/replicas",instance="r1"}
        values: 1 0x4 stale
      - series: up{job="quorate",instance="r1"}
        values: _x17 0x15
    alert_rule_test:
      - eval_time: 15m
        alertname: etcdInsufficientMembers
        exp_alerts:
          - exp_labels: {severity: critical, job: quorate}
            exp_annotations:
              summary: "Prometheus finds neither a leader nor a majority of the voters of quorate"
              runbook_url: http://localhost:2379/console/docs/reference/alerts.md#etcdinsufficientmembers
      - eval_time: 30m
        alertname: etcdInsufficientMembers
        exp_alerts:
          - exp_labels: {severity: critical, job: quorate}
            exp_annotations:
              summary: "Prometheus finds neither a leader nor a majority of the voters of quorate"
              runbook_url: http://localhost:2379/console/docs/reference/alerts.md#etcdinsufficientmembers
  - name: a replica that keeps losing its leader is no election
    interval: 1m
    input_series:
      - series: etcd_server_leader_changes_seen_total{job="a",instance="r1"}
        values: 0+1x20
      - series: etcd_server_leader_changes_seen_total{job="b",instance="m1"}
        values: 0+1x20
      - series: etcd_server_is_learner{job="a",instance="r1"}
        values: 1x20
      - series: etcd_server_is_learner{job="b",instance="m1"}
        values: 0x20
    alert_rule_test:
      - eval_time: 20m
        alertname: etcdHighNumberOfLeaderChanges
        exp_alerts:
          - exp_labels: {severity: warning, job: b}
            exp_annotations:
              summary: "15 leader changes in 15 minutes: check disks and network"
              runbook_url: http://localhost:2379/console/docs/reference/alerts.md#etcdhighnumberofleaderchanges
  - name: failed calls count only on members
    interval: 1m
    input_series:
      - series: grpc_server_handled_total{job="quorate",instance="m1",grpc_method="Put",grpc_code="Internal"}
        values: 0+60x10
      - series: grpc_server_handled_total{job="shop",instance="s1",grpc_method="Put",grpc_code="Internal"}
        values: 0+60x10
      - series: etcd_server_has_leader{job="quorate",instance="m1"}
        values: 1x10
    alert_rule_test:
      - eval_time: 10m
        alertname: etcdHighNumberOfFailedGRPCRequests
        exp_alerts:
          - exp_labels: {severity: critical, job: quorate, instance: m1, grpc_method: Put}
            exp_annotations:
              summary: "100% of the calls of Put on m1 fail"
              runbook_url: http://localhost:2379/console/docs/reference/alerts.md#etcdhighnumberoffailedgrpcrequests
  - name: a dead member does not stall
    interval: 1m
    input_series:
      - series: quorate_store_write_stalled{job="quorate",instance="m1"}
        values: 0x5 1x2 stale
    alert_rule_test:
      - eval_time: 15m
        alertname: StoreWritesStalled
  # A new member has not verified its files yet.
  - interval: 1m
    input_series:
      - series: quorate_verification_last_success_timestamp_seconds{instance="m1",part="store"}
        values: _x179 0x60
      - series: quorate_verification_interval_seconds{instance="m1"}
        values: _x179 600x60
    promql_expr_test:
      - expr: ALERTS{alertname="FilesNotVerified"}
        eval_time: 200m
        exp_samples: []
      - expr: count(ALERTS{alertname="FilesNotVerified",alertstate="pending"})
        eval_time: 220m
        exp_samples: [{labels: "{}", value: 1}]
  - name: a service stays down although m1 restarts and m2 is cut off
    interval: 1m
    input_series:
      - series: etcd_server_has_leader{job="quorate",instance="m1"}
        values: 1x1600
      - series: etcd_server_has_leader{job="quorate",instance="m2"}
        values: 0x1600
      - series: quorate_service_instances{job="quorate",instance="m1",prefix="s/lost/"}
        values: 2x9 0x19 stale
      - series: quorate_service_instances{job="quorate",instance="m2",prefix="s/lost/"}
        values: 2x1600
      # The listed prefix before its first service, and an election that has ended.
      - series: quorate_service_instances{job="quorate",instance="m1",prefix="s/"}
        values: 0 stale
      - series: quorate_service_instances{job="quorate",instance="m1",prefix="s/leader/"}
        values: 1x9 stale
    alert_rule_test:
      - eval_time: 5m
        alertname: ServiceDown
      - eval_time: 20m
        alertname: ServiceDown
        exp_alerts: &lost
          - exp_labels: {severity: critical, job: quorate, prefix: s/lost/}
            exp_annotations:
              summary: the service s/lost/ has no instances
              runbook_url: http://localhost:2379/console/docs/reference/alerts.md#servicedown
      - eval_time: 23h
        alertname: ServiceDown
        exp_alerts: *lost
      - eval_time: 25h
        alertname: ServiceDown
