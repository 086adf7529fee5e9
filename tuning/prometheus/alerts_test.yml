# promtool test rules tuning/prometheus/alerts_test.yml
# Each case checks one time at which the alert must be silent, and one at which it must fire.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: "NacreNodeDown: a short restart and other jobs are ignored"
    interval: 1m
    input_series:
      - series: 'up{job="nacre",instance="a"}'
        values: 1 0 1 1 0x10
      - series: 'up{job="other",instance="x"}'
        values: 0x14
    alert_rule_test:
      - {alertname: NacreNodeDown, eval_time: 2m, exp_alerts: []}
      - alertname: NacreNodeDown
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: critical, job: nacre, instance: a}
            exp_annotations:
              summary: "a cannot be scraped."
              runbook: docs/monitoring.md#nacrenodedown
  - name: "NacreNoTargets: one cluster of two vanishes, and a replaced pod is ignored"
    interval: 1m
    input_series:
      - series: 'up{job="nacre/a",instance="0"}'
        values: 1x4 stale
      - series: 'up{job="nacre/b",instance="0"}'
        values: 1x4 stale
      - series: 'up{job="nacre/b",instance="1"}'
        values: _x7 1x20
    alert_rule_test:
      - {alertname: NacreNoTargets, eval_time: 8m, exp_alerts: []}
      - alertname: NacreNoTargets
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: critical, job: nacre/a}
            exp_annotations:
              summary: "Prometheus finds no node of nacre/a to scrape."
              runbook: docs/monitoring.md#nacrenotargets
  - name: "NacreNoTargets: no node was ever scraped"
    interval: 1m
    input_series:
      - series: 'up{job="other",instance="x"}'
        values: 1x10
    alert_rule_test:
      - alertname: NacreNoTargets
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "Prometheus finds no node of nacre to scrape."
              runbook: docs/monitoring.md#nacrenotargets
  - name: "NacreNodeNotReady: a start is ignored"
    interval: 1m
    input_series:
      - series: 'nacre_ready{job="nacre",instance="a"}'
        values: 0 0 0 1 0x10
    alert_rule_test:
      - {alertname: NacreNodeNotReady, eval_time: 2m, exp_alerts: []}
      - alertname: NacreNodeNotReady
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre, instance: a}
            exp_annotations:
              summary: "a is not ready."
              runbook: docs/monitoring.md#nacrenodenotready
  - name: "NacreClusterUnhealthy: a rolling change is ignored"
    interval: 1m
    input_series:
      - series: 'nacre_cluster_healthy{job="nacre",instance="a",verdict="yes"}'
        values: 0x9 1 0x20
    alert_rule_test:
      - {alertname: NacreClusterUnhealthy, eval_time: 9m, exp_alerts: []}
      - alertname: NacreClusterUnhealthy
        eval_time: 27m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre}
            exp_annotations:
              summary: "nacre needs attention, or its health is unknown."
              runbook: docs/monitoring.md#nacreclusterunhealthy
  - name: "NacreNoQuorum: an election is ignored"
    interval: 1m
    input_series:
      - series: 'nacre_raft_has_quorum{job="nacre",instance="a"}'
        values: 1 0 1 0x5
    alert_rule_test:
      - {alertname: NacreNoQuorum, eval_time: 1m, exp_alerts: []}
      - alertname: NacreNoQuorum
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, job: nacre, instance: a}
            exp_annotations:
              summary: "a has no quorum and rejects writes."
              runbook: docs/monitoring.md#nacrenoquorum
  - name: "NacreMemberUnreachable: one alert per member"
    interval: 1m
    input_series:
      - series: 'nacre_member_up{job="nacre",instance="a",member="c"}'
        values: 1 0 1 0x6
      - series: 'nacre_member_up{job="nacre",instance="b",member="c"}'
        values: 1 0 1 0x6
      - series: 'nacre_member_up{job="nacre",instance="a",member="b"}'
        values: 1x9
    alert_rule_test:
      - {alertname: NacreMemberUnreachable, eval_time: 1m, exp_alerts: []}
      - alertname: NacreMemberUnreachable
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre, member: c}
            exp_annotations:
              summary: "Member c is unreachable from 2 node(s)."
              runbook: docs/monitoring.md#nacrememberunreachable
  - name: "NacreNodeBehind: catching up after a restart is ignored"
    interval: 1m
    input_series:
      - series: 'nacre_raft_behind{job="nacre",instance="a"}'
        values: 1 1 0 1x5
    alert_rule_test:
      - {alertname: NacreNodeBehind, eval_time: 1m, exp_alerts: []}
      - alertname: NacreNodeBehind
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre, instance: a}
            exp_annotations:
              summary: "a is behind the leader and serves no clients."
              runbook: docs/monitoring.md#nacrenodebehind
  - name: "NacreFollowerLagging: a burst of writes is ignored"
    interval: 1m
    input_series:
      - series: 'nacre_raft_follower_lag_entries{job="nacre",instance="a",member="b"}'
        values: 0 9000 0 0 0 0 0 2000x10
    alert_rule_test:
      - {alertname: NacreFollowerLagging, eval_time: 6m, exp_alerts: []}
      - alertname: NacreFollowerLagging
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre, instance: a, member: b}
            exp_annotations:
              summary: "Follower b is 2000 entries behind the leader."
              runbook: docs/monitoring.md#nacrefollowerlagging
  - name: "NacreFrequentElections: a rolling restart is ignored"
    interval: 1m
    input_series:
      - series: 'nacre_raft_leader{job="nacre",instance="a"}'
        values: 1 0 1 0x20 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1
      - series: 'nacre_raft_leader{job="nacre",instance="b"}'
        values: 0 1 0 1x20 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0
    alert_rule_test:
      - {alertname: NacreFrequentElections, eval_time: 10m, exp_alerts: []}
      - alertname: NacreFrequentElections
        eval_time: 38m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre}
            exp_annotations:
              summary: "The leader of nacre changed more than 5 times in 15 minutes."
              runbook: docs/monitoring.md#nacrefrequentelections
  - name: "NacreForeignCluster: a survivor meets a newer cluster"
    interval: 1m
    input_series:
      - series: 'nacre_cluster_foreign_members{job="nacre",instance="a"}'
        values: 0 0 2x5
    alert_rule_test:
      - {alertname: NacreForeignCluster, eval_time: 1m, exp_alerts: []}
      - alertname: NacreForeignCluster
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, job: nacre, instance: a}
            exp_annotations:
              summary: "a found another cluster on the addresses of its peers."
              runbook: docs/monitoring.md#nacreforeigncluster
  - name: "NacreForkedHistory: fires without delay"
    interval: 1m
    input_series:
      - series: 'nacre_raft_forked{job="nacre",instance="a"}'
        values: 0 0 1
    alert_rule_test:
      - {alertname: NacreForkedHistory, eval_time: 1m, exp_alerts: []}
      - alertname: NacreForkedHistory
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: nacre, instance: a}
            exp_annotations:
              summary: "a has committed writes that the other members have lost."
              runbook: docs/monitoring.md#nacreforkedhistory
  - name: "NacreStateMismatch: fires without delay"
    interval: 1m
    input_series:
      - series: 'nacre_cluster_state_mismatch{job="nacre",instance="a"}'
        values: 0 0 2
    alert_rule_test:
      - {alertname: NacreStateMismatch, eval_time: 1m, exp_alerts: []}
      - alertname: NacreStateMismatch
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: nacre, instance: a}
            exp_annotations:
              summary: "The state of a differs from that of 2 member(s)."
              runbook: docs/monitoring.md#nacrestatemismatch
  - name: "NacreUpgradeIncomplete: a rolling upgrade is ignored"
    interval: 1m
    input_series:
      - series: 'nacre_cluster_version_supported{job="nacre",instance="a"}'
        values: 2x90
      - series: 'nacre_cluster_version{job="nacre",instance="a"}'
        values: 1x90
    alert_rule_test:
      - {alertname: NacreUpgradeIncomplete, eval_time: 30m, exp_alerts: []}
      - alertname: NacreUpgradeIncomplete
        eval_time: 70m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre}
            exp_annotations:
              summary: "nacre still runs below cluster version 2."
              runbook: docs/monitoring.md#nacreupgradeincomplete
  - name: "NacreLocksBlocked: the wait for a default lease is ignored"
    interval: 1m
    input_series:
      - series: 'nacre_locks_blocked_seconds{job="nacre",instance="a"}'
        values: 30 0 0 1800-60x10
    alert_rule_test:
      - {alertname: NacreLocksBlocked, eval_time: 1m, exp_alerts: []}
      - alertname: NacreLocksBlocked
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre}
            exp_annotations:
              summary: "nacre rejects locks for another 1680 s."
              runbook: docs/monitoring.md#nacrelocksblocked
  - name: "NacreReplicationLinkFailing: the restart of a member is ignored"
    interval: 1m
    input_series:
      - series: 'nacre_distro_link_failures_total{job="nacre",instance="a",reason="error"}'
        values: 0x2 8x15 8+10x15
    alert_rule_test:
      - {alertname: NacreReplicationLinkFailing, eval_time: 9m, exp_alerts: []}
      - alertname: NacreReplicationLinkFailing
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre, instance: a}
            exp_annotations:
              summary: "a keeps failing to replicate instances to a member."
              runbook: docs/monitoring.md#nacrereplicationlinkfailing
  - name: "NacreInstancesLost: an earlier loss is ignored"
    interval: 1m
    input_series:
      - series: 'nacre_member_services_halved_total{job="nacre",instance="a"}'
        values: 3x15 4
    alert_rule_test:
      - {alertname: NacreInstancesLost, eval_time: 12m, exp_alerts: []}
      - alertname: NacreInstancesLost
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre, instance: a}
            exp_annotations:
              summary: "a dropped many instances of a service after losing a member."
              runbook: docs/monitoring.md#nacreinstanceslost
  - name: "NacreDiskFailed: fires without delay"
    interval: 1m
    input_series:
      - series: 'nacre_store_latched{job="nacre",instance="a"}'
        values: 0 0 1
    alert_rule_test:
      - {alertname: NacreDiskFailed, eval_time: 1m, exp_alerts: []}
      - alertname: NacreDiskFailed
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: nacre, instance: a}
            exp_annotations:
              summary: "a has a failed disk or has lost its files."
              runbook: docs/monitoring.md#nacrediskfailed
  - name: "NacreDiskFull: the store is read-only"
    interval: 1m
    input_series:
      - series: 'nacre_store_read_only{job="nacre",instance="a"}'
        values: 0 0 1x3
    alert_rule_test:
      - {alertname: NacreDiskFull, eval_time: 1m, exp_alerts: []}
      - alertname: NacreDiskFull
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, job: nacre, instance: a}
            exp_annotations:
              summary: "The disk of a is full."
              runbook: docs/monitoring.md#nacrediskfull
  - name: "NacreDiskFillingUp: free space falls quickly"
    interval: 1m
    input_series:
      - series: 'nacre_store_free_bytes{job="nacre",instance="a"}'
        values: 10000x60 10000-100x60
      - series: 'nacre_limit_used_ratio{job="nacre",instance="a",limit="store_reserve_bytes"}'
        values: 0.01x120
    alert_rule_test:
      - {alertname: NacreDiskFillingUp, eval_time: 60m, exp_alerts: []}
      - alertname: NacreDiskFillingUp
        eval_time: 120m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre, instance: a}
            exp_annotations:
              summary: "The disk of a will soon be full."
              runbook: docs/monitoring.md#nacrediskfillingup
  - name: "NacreDiskFillingUp: free space stays near the reserve"
    interval: 1m
    input_series:
      - series: 'nacre_store_free_bytes{job="nacre",instance="a"}'
        values: 10000x50
      - series: 'nacre_limit_used_ratio{job="nacre",instance="a",limit="store_reserve_bytes"}'
        values: 0.1x20 0.3x29
    alert_rule_test:
      - {alertname: NacreDiskFillingUp, eval_time: 20m, exp_alerts: []}
      - alertname: NacreDiskFillingUp
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre, instance: a, limit: store_reserve_bytes}
            exp_annotations:
              summary: "The disk of a will soon be full."
              runbook: docs/monitoring.md#nacrediskfillingup
  - name: "NacreDiskSlow: an idle disk is ignored"
    interval: 1m
    input_series:
      - series: 'nacre_store_fsync_seconds_total{job="nacre",instance="a"}'
        values: 0x20 0+25x30
      - series: 'nacre_store_fsyncs_total{job="nacre",instance="a"}'
        values: 0x20 0+100x30
    alert_rule_test:
      - {alertname: NacreDiskSlow, eval_time: 20m, exp_alerts: []}
      - alertname: NacreDiskSlow
        eval_time: 45m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre, instance: a}
            exp_annotations:
              summary: "fsync takes 250ms on average on a."
              runbook: docs/monitoring.md#nacrediskslow
  - name: "NacreBackupFailing: a successful retry is ignored"
    interval: 1m
    input_series:
      - series: 'nacre_backup_failing{job="nacre",instance="a"}'
        values: 0 1 1 0 1x15
    alert_rule_test:
      - {alertname: NacreBackupFailing, eval_time: 2m, exp_alerts: []}
      - alertname: NacreBackupFailing
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre, instance: a}
            exp_annotations:
              summary: "Scheduled backups of a fail."
              runbook: docs/monitoring.md#nacrebackupfailing
  - name: "NacreBackupStale: one node with a recent backup is enough"
    interval: 1m
    input_series:
      - series: 'nacre_backup_last_success_timestamp_seconds{job="nacre",instance="a"}'
        values: 0x180
      - series: 'nacre_backup_interval_seconds{job="nacre",instance="a"}'
        values: 600x180
      - series: 'nacre_backup_last_success_timestamp_seconds{job="nacre",instance="b"}'
        values: 0+60x100 6000x79
      - series: 'nacre_backup_interval_seconds{job="nacre",instance="b"}'
        values: 600x180
    alert_rule_test:
      - {alertname: NacreBackupStale, eval_time: 120m, exp_alerts: []}
      - alertname: NacreBackupStale
        eval_time: 150m
        exp_alerts:
          - exp_labels: {severity: critical, job: nacre}
            exp_annotations:
              summary: "No node of nacre has a recent backup."
              runbook: docs/monitoring.md#nacrebackupstale
  - name: "NacreMemoryFillingUp: a short peak does not fire"
    interval: 1m
    input_series:
      - series: 'nacre_memory_used_bytes{job="nacre",instance="a"}'
        values: 90x4 50x9 90x15
      - series: 'nacre_memory_state_limit_bytes{job="nacre",instance="a"}'
        values: 100x30
    alert_rule_test:
      - {alertname: NacreMemoryFillingUp, eval_time: 4m, exp_alerts: []}
      - {alertname: NacreMemoryFillingUp, eval_time: 14m, exp_alerts: []}
      - alertname: NacreMemoryFillingUp
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre, instance: a}
            exp_annotations:
              summary: "a uses 90% of its memory for state."
              runbook: docs/monitoring.md#nacrememoryfillingup
  - name: "NacreMemoryExhausted: one alert per node, which clears when the rejections end"
    interval: 1m
    input_series:
      - series: 'nacre_memory_rejected_total{job="nacre",instance="a",kind="state"}'
        values: 0x10 5x20
      - series: 'nacre_memory_rejected_total{job="nacre",instance="a",kind="buffer"}'
        values: 0x10 1x20
    alert_rule_test:
      - {alertname: NacreMemoryExhausted, eval_time: 10m, exp_alerts: []}
      - alertname: NacreMemoryExhausted
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, job: nacre, instance: a}
            exp_annotations:
              summary: "The memory budget of a rejects requests."
              runbook: docs/monitoring.md#nacrememoryexhausted
      - {alertname: NacreMemoryExhausted, eval_time: 20m, exp_alerts: []}
  - name: "NacreLimitNearlyReached: the disk reserve has its own alert"
    interval: 1m
    input_series:
      - series: 'nacre_limit_used_ratio{job="nacre",instance="a",limit="connections"}'
        values: 0.5x15 0.9x15
      - series: 'nacre_limit_used_ratio{job="nacre",instance="a",limit="store_reserve_bytes"}'
        values: 0.9x31
    alert_rule_test:
      - {alertname: NacreLimitNearlyReached, eval_time: 15m, exp_alerts: []}
      - alertname: NacreLimitNearlyReached
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre, instance: a, limit: connections}
            exp_annotations:
              summary: "a uses 90% of the limit connections."
              runbook: docs/monitoring.md#nacrelimitnearlyreached
  - name: "NacreOverloaded: a burst does not fire, and an overload is not blamed on links or disks"
    interval: 1m
    input_series:
      - series: 'nacre_late{job="nacre",instance="a"}'
        values: 0 0 1 0x3 1x20
      - series: 'nacre_distro_link_failures_total{job="nacre",instance="b"}'
        values: 0x6 1+1x20
      - series: 'nacre_store_fsync_seconds_total{job="nacre",instance="a"}'
        values: 0x6 1+1x20
      - series: 'nacre_store_fsyncs_total{job="nacre",instance="a"}'
        values: 0x6 1+1x20
    alert_rule_test:
      - {alertname: NacreOverloaded, eval_time: 4m, exp_alerts: []}
      - alertname: NacreOverloaded
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre, instance: a}
            exp_annotations:
              summary: "a is overloaded, and responds late."
              runbook: docs/monitoring.md#nacreoverloaded
      - {alertname: NacreReplicationLinkFailing, eval_time: 25m, exp_alerts: []}
      - {alertname: NacreDiskSlow, eval_time: 25m, exp_alerts: []}
  - name: "NacreInstancesRetainedTooLong: an ordinary retention does not fire"
    interval: 1m
    input_series:
      - series: 'nacre_instances_retained{job="nacre",instance="a"}'
        values: 7x10
      - series: 'nacre_instances_retained_too_long{job="nacre",instance="a"}'
        values: 0x3 7x6
    alert_rule_test:
      - {alertname: NacreInstancesRetainedTooLong, eval_time: 3m, exp_alerts: []}
      - alertname: NacreInstancesRetainedTooLong
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre, instance: a}
            exp_annotations:
              summary: "a has listed 7 instances for over 3 minutes without contact to their clients."
              runbook: docs/monitoring.md#nacreinstancesretainedtoolong
  - name: "NacreLongTurns: one long turn does not fire"
    interval: 1m
    input_series:
      - series: 'nacre_core_longest_turn_seconds{job="nacre",instance="a",core="0"}'
        values: 0.2x2 0.001x10 0.2x20
      - series: 'nacre_core_longest_turn_seconds{job="nacre",instance="a",core="1"}'
        values: 0.001x34
    alert_rule_test:
      - {alertname: NacreLongTurns, eval_time: 12m, exp_alerts: []}
      - alertname: NacreLongTurns
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre, instance: a}
            exp_annotations:
              summary: "A core of a repeatedly blocks its clients for 200ms."
              runbook: docs/monitoring.md#nacrelongturns
  - name: "NacreKnownPassword: clears when the password is changed"
    interval: 1m
    input_series:
      - series: 'nacre_known_passwords{job="nacre",instance="a"}'
        values: 1x10 0x10
    alert_rule_test:
      - alertname: NacreKnownPassword
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: critical, job: nacre, instance: a}
            exp_annotations:
              summary: "A user of a has a well-known password."
              runbook: docs/monitoring.md#nacreknownpassword
      - {alertname: NacreKnownPassword, eval_time: 15m, exp_alerts: []}
  - name: "NacreCertificateExpiring: fires when the time left falls below the threshold"
    interval: 1m
    input_series:
      - series: 'nacre_tls_certificate_expiry_timestamp_seconds{job="nacre",instance="a",port="grpc",role="server"}'
        values: 1209900x10
      - series: 'nacre_tls_certificate_warning_seconds{job="nacre",instance="a",port="grpc",role="server"}'
        values: 1209600x10
    alert_rule_test:
      - {alertname: NacreCertificateExpiring, eval_time: 2m, exp_alerts: []}
      - alertname: NacreCertificateExpiring
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre, instance: a, port: grpc, role: server}
            exp_annotations:
              summary: "The server certificate of the grpc port of a expires soon."
              runbook: docs/monitoring.md#nacrecertificateexpiring
  - name: "NacreCertificateExpiryImminent: fires when the time left falls below the threshold"
    interval: 1m
    input_series:
      - series: 'nacre_tls_certificate_expiry_timestamp_seconds{job="nacre",instance="a",port="grpc",role="server"}'
        values: 173100x10
      - series: 'nacre_tls_certificate_warning_seconds{job="nacre",instance="a",port="grpc",role="server"}'
        values: 1209600x10
    alert_rule_test:
      - {alertname: NacreCertificateExpiryImminent, eval_time: 2m, exp_alerts: []}
      - alertname: NacreCertificateExpiryImminent
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: critical, job: nacre, instance: a, port: grpc, role: server}
            exp_annotations:
              summary: "The server certificate of the grpc port of a is about to expire."
              runbook: docs/monitoring.md#nacrecertificateexpiryimminent
  - name: "NacreCertificateExpiring: a certificate that lasts a day has its own threshold"
    interval: 1m
    input_series:
      - series: 'nacre_tls_certificate_expiry_timestamp_seconds{job="nacre",instance="a",port="grpc",role="server"}'
        values: 21900x10
      - series: 'nacre_tls_certificate_warning_seconds{job="nacre",instance="a",port="grpc",role="server"}'
        values: 21600x10
    alert_rule_test:
      - {alertname: NacreCertificateExpiring, eval_time: 2m, exp_alerts: []}
      - {alertname: NacreCertificateExpiryImminent, eval_time: 8m, exp_alerts: []}
      - alertname: NacreCertificateExpiring
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre, instance: a, port: grpc, role: server}
            exp_annotations:
              summary: "The server certificate of the grpc port of a expires soon."
              runbook: docs/monitoring.md#nacrecertificateexpiring
  - name: "NacreCaExpiring: fires when the time left falls below the threshold"
    interval: 1m
    input_series:
      - series: 'nacre_ca_expiry_timestamp_seconds{job="nacre",instance="a",name="db.url"}'
        values: 7776300x10
      - series: 'nacre_ca_warning_seconds{job="nacre",instance="a",name="db.url"}'
        values: 7776000x10
    alert_rule_test:
      - {alertname: NacreCaExpiring, eval_time: 2m, exp_alerts: []}
      - alertname: NacreCaExpiring
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre, instance: a, name: db.url}
            exp_annotations:
              summary: "A CA of db.url on a expires soon."
              runbook: docs/monitoring.md#nacrecaexpiring
  - name: "NacreCannotRestart: fires when the check keeps failing"
    interval: 1m
    input_series:
      - series: 'nacre_check_failing{job="nacre",instance="a",check="key-service"}'
        values: 1x10
    alert_rule_test:
      - {alertname: NacreCannotRestart, eval_time: 2m, exp_alerts: []}
      - alertname: NacreCannotRestart
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: critical, job: nacre, instance: a, check: key-service}
            exp_annotations:
              summary: "Do not restart a: its check key-service fails."
              runbook: docs/monitoring.md#nacrecannotrestart
  - name: "NacreSecretOverridden: fires when the check keeps failing"
    interval: 1m
    input_series:
      - series: 'nacre_check_failing{job="nacre",instance="a",check="secret-overridden"}'
        values: 1x10
    alert_rule_test:
      - {alertname: NacreSecretOverridden, eval_time: 2m, exp_alerts: []}
      - alertname: NacreSecretOverridden
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre, instance: a, check: secret-overridden}
            exp_annotations:
              summary: "An edited secret has no effect on a."
              runbook: docs/monitoring.md#nacresecretoverridden
  - name: "NacreLoginServiceFailing: fires when the check keeps failing"
    interval: 1m
    input_series:
      - series: 'nacre_check_failing{job="nacre",instance="a",check="ldap-password"}'
        values: 1x10
    alert_rule_test:
      - {alertname: NacreLoginServiceFailing, eval_time: 2m, exp_alerts: []}
      - alertname: NacreLoginServiceFailing
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre, instance: a, check: ldap-password}
            exp_annotations:
              summary: "Logins on a may fail: see its check ldap-password."
              runbook: docs/monitoring.md#nacreloginservicefailing
  - name: "NacreDatabaseFailing: fires when the check keeps failing"
    interval: 1m
    input_series:
      - series: 'nacre_check_failing{job="nacre",instance="a",check="database"}'
        values: 1x10
    alert_rule_test:
      - {alertname: NacreDatabaseFailing, eval_time: 2m, exp_alerts: []}
      - alertname: NacreDatabaseFailing
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: critical, job: nacre, instance: a, check: database}
            exp_annotations:
              summary: "a has a problem with its database."
              runbook: docs/monitoring.md#nacredatabasefailing
  - name: "NacreApiTokenExpiring: ignores the short-lived tokens of pipelines"
    interval: 1m
    input_series:
      - series: 'nacre_api_token_next_expiry_timestamp_seconds{job="nacre",instance="a"}'
        values: 3600x10
      - series: 'nacre_api_tokens_expiring{job="nacre",instance="a"}'
        values: 0x10
    alert_rule_test:
      - {alertname: NacreApiTokenExpiring, eval_time: 8m, exp_alerts: []}
  - name: "NacreApiTokenExpiring: fires when the time left falls below the threshold"
    interval: 1m
    input_series:
      - series: 'nacre_api_token_next_expiry_timestamp_seconds{job="nacre",instance="a"}'
        values: 605100x10
    alert_rule_test:
      - {alertname: NacreApiTokenExpiring, eval_time: 2m, exp_alerts: []}
      - alertname: NacreApiTokenExpiring
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre}
            exp_annotations:
              summary: "An API token of nacre expires within 7 days."
              runbook: docs/monitoring.md#nacreapitokenexpiring
  - name: "NacreMirrorStale: fires when the state lasts"
    interval: 1m
    input_series:
      - series: 'nacre_mirror_state{job="nacre",instance="a",mirror="m",state="stale"}'
        values: 0 1x10
    alert_rule_test:
      - {alertname: NacreMirrorStale, eval_time: 2m, exp_alerts: []}
      - alertname: NacreMirrorStale
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: critical, job: nacre, instance: a, mirror: m}
            exp_annotations:
              summary: "The mirror m on a cannot read its origin."
              runbook: docs/monitoring.md#nacremirrorstale
  - name: "NacreMirrorPaused: fires when the state lasts"
    interval: 1m
    input_series:
      - series: 'nacre_mirror_state{job="nacre",instance="a",mirror="m",state="paused"}'
        values: 0 1x10
    alert_rule_test:
      - {alertname: NacreMirrorPaused, eval_time: 2m, exp_alerts: []}
      - alertname: NacreMirrorPaused
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre, mirror: m}
            exp_annotations:
              summary: "The mirror m of nacre waits for a confirmation."
              runbook: docs/monitoring.md#nacremirrorpaused
  - name: "NacreMirrorFailing: fires when the state lasts"
    interval: 1m
    input_series:
      - series: 'nacre_mirror_state{job="nacre",instance="a",mirror="m",state="failing"}'
        values: 0 1x10
    alert_rule_test:
      - {alertname: NacreMirrorFailing, eval_time: 2m, exp_alerts: []}
      - alertname: NacreMirrorFailing
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre, mirror: m}
            exp_annotations:
              summary: "The mirror m of nacre lacks exports or cannot store configs."
              runbook: docs/monitoring.md#nacremirrorfailing
  - name: "NacreFailoverBroken: fires only for services that cannot fail over"
    interval: 1m
    input_series:
      - series: 'nacre_failover_services{job="nacre",instance="a",namespace="prod",verdict="no",cause="cluster"}'
        values: 1x20
      - series: 'nacre_failover_services{job="nacre",instance="a",namespace="shop",verdict="yes"}'
        values: 9x20
    alert_rule_test:
      - {alertname: NacreFailoverBroken, eval_time: 10m, exp_alerts: []}
      - alertname: NacreFailoverBroken
        eval_time: 18m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre, namespace: prod}
            exp_annotations:
              summary: "Other sites may be unable to take over services of prod in nacre."
              runbook: docs/monitoring.md#nacrefailoverbroken
  - name: "NacreServiceDown: fires throughout a crash loop, but not for occasional restarts"
    interval: 15s
    input_series:
      - series: 'nacre_service_available_instances{job="nacre",instance="a",namespace_id="n",service_name="loop"}'
        values: 1x40 0x3 1 0x3 1 0x3 1 0x3 1 0x3 1 0x3 1 0x3 1 0x3 1 0x3 1 0x3 1 0x3 1 0x3 1 1x20
      - series: 'nacre_service_subscribers{job="nacre",instance="a",namespace_id="n",service_name="loop"}'
        values: 1x120
      - series: 'nacre_service_available_instances{job="nacre",instance="a",namespace_id="n",service_name="restarts"}'
        values: 1x40 1x3 0 1x3 0 1x3 0 1x3 0 1x3 0 1x3 0 1x3 0 1x3 0 1x3 0 1x3 0 1x3 0 1x3 0 1x20
      - series: 'nacre_service_subscribers{job="nacre",instance="a",namespace_id="n",service_name="restarts"}'
        values: 1x120
    alert_rule_test:
      - alertname: NacreServiceDown
        eval_time: 20m
        exp_alerts: &loop
          - exp_labels: {severity: critical, job: nacre, namespace_id: "n", service_name: loop}
            exp_annotations:
              summary: "The service loop in n has no available instance."
              runbook: docs/monitoring.md#nacreservicedown
      - {alertname: NacreServiceDown, eval_time: 22m, exp_alerts: *loop}
      - {alertname: NacreServiceDown, eval_time: 25m, exp_alerts: *loop}
      - {alertname: NacreServiceDown, eval_time: 28m, exp_alerts: []}
  - name: "NacreServiceDown: fires only with a subscriber on some node"
    interval: 1m
    input_series:
      - series: 'nacre_service_available_instances{job="nacre",instance="a",namespace_id="n",service_name="used"}'
        values: 2 0x5
      - series: 'nacre_service_subscribers{job="nacre",instance="b",namespace_id="n",service_name="used"}'
        values: 1x6
      - series: 'nacre_service_available_instances{job="nacre",instance="a",namespace_id="n",service_name="unused"}'
        values: 0x6
      - series: 'nacre_service_subscribers{job="nacre",instance="a",namespace_id="n",service_name="unused"}'
        values: 0x6
    alert_rule_test:
      - {alertname: NacreServiceDown, eval_time: 1m, exp_alerts: []}
      - alertname: NacreServiceDown
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, job: nacre, namespace_id: "n", service_name: used}
            exp_annotations:
              summary: "The service used in n has no available instance."
              runbook: docs/monitoring.md#nacreservicedown
  - name: "NacreWebhookFailing: fires once for a cluster, while the warning lasts"
    interval: 1m
    input_series:
      - series: 'nacre_webhook_warnings{job="nacre",instance="a",check="webhook-delivery"}'
        values: 1x7 0
      - series: 'nacre_webhook_warnings{job="nacre",instance="b",check="webhook-delivery"}'
        values: 1x7 0
    alert_rule_test:
      - {alertname: NacreWebhookFailing, eval_time: 4m, exp_alerts: []}
      - alertname: NacreWebhookFailing
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre}
            exp_annotations:
              summary: "A webhook of nacre fails to deliver."
              runbook: docs/monitoring.md#nacrewebhookfailing
      - {alertname: NacreWebhookFailing, eval_time: 9m, exp_alerts: []}
  - name: "NacreWebhookFilterUnmatched: fires once for a cluster, while the warning lasts"
    interval: 1m
    input_series:
      - series: 'nacre_webhook_warnings{job="nacre",instance="a",check="webhook-filter"}'
        values: 1x17 0
      - series: 'nacre_webhook_warnings{job="nacre",instance="b",check="webhook-filter"}'
        values: 1x17 0
    alert_rule_test:
      - {alertname: NacreWebhookFilterUnmatched, eval_time: 14m, exp_alerts: []}
      - alertname: NacreWebhookFilterUnmatched
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre}
            exp_annotations:
              summary: "A webhook's filter in nacre matches no namespace."
              runbook: docs/monitoring.md#nacrewebhookfilterunmatched
      - {alertname: NacreWebhookFilterUnmatched, eval_time: 19m, exp_alerts: []}
  - name: "NacreWebhookSettingsDiffer: fires once for a cluster, while the warning lasts"
    interval: 1m
    input_series:
      - series: 'nacre_webhook_warnings{job="nacre",instance="a",check="webhook-settings"}'
        values: 1x32 0
      - series: 'nacre_webhook_warnings{job="nacre",instance="b",check="webhook-settings"}'
        values: 1x32 0
    alert_rule_test:
      - {alertname: NacreWebhookSettingsDiffer, eval_time: 29m, exp_alerts: []}
      - alertname: NacreWebhookSettingsDiffer
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: warning, job: nacre}
            exp_annotations:
              summary: "The nodes of nacre have different webhooks."
              runbook: docs/monitoring.md#nacrewebhooksettingsdiffer
      - {alertname: NacreWebhookSettingsDiffer, eval_time: 34m, exp_alerts: []}
