# Alert rules for nacre. The annotation `runbook` names each remedy in the manual. To get links, put
# the address of your copy of the repository before it.
# The rules assume one cluster per job, and "nacre" in the job's name.
groups:
  - name: nacre-cluster
    rules:
      - alert: NacreNodeDown
        expr: up{job=~".*nacre.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped."
          runbook: docs/monitoring.md#nacrenodedown
      - alert: NacreNoTargets
        expr: >-
          (max by (job) (max_over_time(up{job=~".*nacre.*"}[1d]))
          unless on (job) up{job=~".*nacre.*"})
          or on () absent(up{job=~".*nacre.*"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'Prometheus finds no node of {{ or $labels.job "nacre" }} to scrape.'
          runbook: docs/monitoring.md#nacrenotargets
      - alert: NacreNodeNotReady
        expr: nacre_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready."
          runbook: docs/monitoring.md#nacrenodenotready
      - alert: NacreClusterUnhealthy
        expr: min by (job) (nacre_cluster_healthy{verdict="yes"}) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} needs attention, or its health is unknown."
          runbook: docs/monitoring.md#nacreclusterunhealthy
      - alert: NacreNoQuorum
        expr: nacre_raft_has_quorum == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no quorum and rejects writes."
          runbook: docs/monitoring.md#nacrenoquorum
      - alert: NacreMemberUnreachable
        expr: count by (job, member) (nacre_member_up == 0)
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "Member {{ $labels.member }} is unreachable from {{ $value }} node(s)."
          runbook: docs/monitoring.md#nacrememberunreachable
      - alert: NacreNodeBehind
        expr: nacre_raft_behind == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is behind the leader and serves no clients."
          runbook: docs/monitoring.md#nacrenodebehind
      - alert: NacreFollowerLagging
        expr: min_over_time(nacre_raft_follower_lag_entries[1m]) > 1000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Follower {{ $labels.member }} is {{ $value }} entries behind the leader."
          runbook: docs/monitoring.md#nacrefollowerlagging
      - alert: NacreFrequentElections
        expr: sum by (job) (changes(nacre_raft_leader[15m])) > 10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The leader of {{ $labels.job }} changed more than 5 times in 15 minutes."
          runbook: docs/monitoring.md#nacrefrequentelections
      - alert: NacreForeignCluster
        expr: nacre_cluster_foreign_members > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} found another cluster on the addresses of its peers."
          runbook: docs/monitoring.md#nacreforeigncluster
      - alert: NacreForkedHistory
        expr: nacre_raft_forked > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has committed writes that the other members have lost."
          runbook: docs/monitoring.md#nacreforkedhistory
      - alert: NacreStateMismatch
        expr: nacre_cluster_state_mismatch > 0
        labels: {severity: critical}
        annotations:
          summary: "The state of {{ $labels.instance }} differs from that of {{ $value }} member(s)."
          runbook: docs/monitoring.md#nacrestatemismatch
      - alert: NacreUpgradeIncomplete
        expr: >-
          max by (job) (nacre_cluster_version_supported)
          > min by (job) (nacre_cluster_version)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} still runs below cluster version {{ $value }}."
          runbook: docs/monitoring.md#nacreupgradeincomplete
      - alert: NacreLocksBlocked
        expr: max by (job) (nacre_locks_blocked_seconds) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} rejects locks for another {{ $value }} s."
          runbook: docs/monitoring.md#nacrelocksblocked
      - alert: NacreReplicationLinkFailing
        expr: >-
          sum by (job, instance) (increase(nacre_distro_link_failures_total[3m])) > 0
          unless on (job) avg_over_time(nacre_late[2m]) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps failing to replicate instances to a member."
          runbook: docs/monitoring.md#nacrereplicationlinkfailing
      - alert: NacreInstancesLost
        expr: increase(nacre_member_services_halved_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} dropped many instances of a service after losing a member."
          runbook: docs/monitoring.md#nacreinstanceslost
  - name: nacre-disk
    rules:
      - alert: NacreDiskFailed
        expr: nacre_store_latched == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has a failed disk or has lost its files."
          runbook: docs/monitoring.md#nacrediskfailed
      - alert: NacreDiskFull
        expr: nacre_store_read_only == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full."
          runbook: docs/monitoring.md#nacrediskfull
      - alert: NacreDiskFillingUp
        expr: >-
          predict_linear(nacre_store_free_bytes[1h], 4 * 3600) < 0
          or ignoring (limit) nacre_limit_used_ratio{limit="store_reserve_bytes"} > 0.25
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} will soon be full."
          runbook: docs/monitoring.md#nacrediskfillingup
      - alert: NacreDiskSlow
        expr: >-
          rate(nacre_store_fsync_seconds_total[5m]) / rate(nacre_store_fsyncs_total[5m]) > 0.1
          unless on (job, instance) avg_over_time(nacre_late[2m]) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "fsync takes {{ $value | humanizeDuration }} on average on {{ $labels.instance }}."
          runbook: docs/monitoring.md#nacrediskslow
  - name: nacre-backup
    rules:
      - alert: NacreBackupFailing
        expr: nacre_backup_failing == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Scheduled backups of {{ $labels.instance }} fail."
          runbook: docs/monitoring.md#nacrebackupfailing
      - alert: NacreBackupStale
        expr: >-
          min by (job) (abs(time() - nacre_backup_last_success_timestamp_seconds)
          - 2 * nacre_backup_interval_seconds) > 600
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.job }} has a recent backup."
          runbook: docs/monitoring.md#nacrebackupstale
  - name: nacre-memory
    rules:
      - alert: NacreMemoryFillingUp
        expr: nacre_memory_used_bytes / nacre_memory_state_limit_bytes > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory for state."
          runbook: docs/monitoring.md#nacrememoryfillingup
      - alert: NacreMemoryExhausted
        expr: sum without (kind) (increase(nacre_memory_rejected_total[5m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "The memory budget of {{ $labels.instance }} rejects requests."
          runbook: docs/monitoring.md#nacrememoryexhausted
  - name: nacre-node
    rules:
      - alert: NacreLimitNearlyReached
        expr: nacre_limit_used_ratio{limit!="store_reserve_bytes"} > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of the limit {{ $labels.limit }}."
          runbook: docs/monitoring.md#nacrelimitnearlyreached
      - alert: NacreOverloaded
        expr: avg_over_time(nacre_late[2m]) > 0.5
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is overloaded, and responds late."
          runbook: docs/monitoring.md#nacreoverloaded
      - alert: NacreInstancesRetainedTooLong
        expr: nacre_instances_retained_too_long > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has listed {{ $value }} instances for over 3 minutes without contact to their clients."
          runbook: docs/monitoring.md#nacreinstancesretainedtoolong
      - alert: NacreLongTurns
        expr: max without (core) (nacre_core_longest_turn_seconds) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A core of {{ $labels.instance }} repeatedly blocks its clients for {{ $value | humanizeDuration }}."
          runbook: docs/monitoring.md#nacrelongturns
      - alert: NacreKnownPassword
        expr: nacre_known_passwords > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "A user of {{ $labels.instance }} has a well-known password."
          runbook: docs/monitoring.md#nacreknownpassword
      - alert: NacreCertificateExpiring
        expr: >-
          nacre_tls_certificate_expiry_timestamp_seconds - time()
          < nacre_tls_certificate_warning_seconds
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.role }} certificate of the {{ $labels.port }} port of {{ $labels.instance }} expires soon."
          runbook: docs/monitoring.md#nacrecertificateexpiring
      - alert: NacreCertificateExpiryImminent
        expr: >-
          nacre_tls_certificate_expiry_timestamp_seconds - time()
          < clamp_max(nacre_tls_certificate_warning_seconds / 3, 2 * 86400)
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.role }} certificate of the {{ $labels.port }} port of {{ $labels.instance }} is about to expire."
          runbook: docs/monitoring.md#nacrecertificateexpiryimminent
      - alert: NacreCaExpiring
        expr: nacre_ca_expiry_timestamp_seconds - time() < nacre_ca_warning_seconds
        labels: {severity: warning}
        annotations:
          summary: "A CA of {{ $labels.name }} on {{ $labels.instance }} expires soon."
          runbook: docs/monitoring.md#nacrecaexpiring
      - alert: NacreCannotRestart
        expr: nacre_check_failing{check=~"key-service|reload-.*"} == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Do not restart {{ $labels.instance }}: its check {{ $labels.check }} fails."
          runbook: docs/monitoring.md#nacrecannotrestart
      - alert: NacreSecretOverridden
        expr: nacre_check_failing{check="secret-overridden"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "An edited secret has no effect on {{ $labels.instance }}."
          runbook: docs/monitoring.md#nacresecretoverridden
      - alert: NacreLoginServiceFailing
        expr: nacre_check_failing{check=~"ldap.*|identity-provider.*"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Logins on {{ $labels.instance }} may fail: see its check {{ $labels.check }}."
          runbook: docs/monitoring.md#nacreloginservicefailing
      - alert: NacreDatabaseFailing
        expr: nacre_check_failing{check="database"} == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has a problem with its database."
          runbook: docs/monitoring.md#nacredatabasefailing
      - alert: NacreApiTokenExpiring
        expr: >-
          min by (job) (nacre_api_token_next_expiry_timestamp_seconds) - time() < 7 * 86400
          unless max by (job) (nacre_api_tokens_expiring) == 0
        labels: {severity: warning}
        annotations:
          summary: "An API token of {{ $labels.job }} expires within 7 days."
          runbook: docs/monitoring.md#nacreapitokenexpiring
  - name: nacre-sites
    rules:
      - alert: NacreMirrorStale
        expr: max without (state) (nacre_mirror_state{state="stale"}) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The mirror {{ $labels.mirror }} on {{ $labels.instance }} cannot read its origin."
          runbook: docs/monitoring.md#nacremirrorstale
      - alert: NacreMirrorPaused
        expr: max by (job, mirror) (nacre_mirror_state{state="paused"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The mirror {{ $labels.mirror }} of {{ $labels.job }} waits for a confirmation."
          runbook: docs/monitoring.md#nacremirrorpaused
      - alert: NacreMirrorFailing
        expr: max by (job, mirror) (nacre_mirror_state{state="failing"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The mirror {{ $labels.mirror }} of {{ $labels.job }} lacks exports or cannot store configs."
          runbook: docs/monitoring.md#nacremirrorfailing
      - alert: NacreFailoverBroken
        expr: max by (job, namespace) (nacre_failover_services{verdict!="yes"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Other sites may be unable to take over services of {{ $labels.namespace }} in {{ $labels.job }}."
          runbook: docs/monitoring.md#nacrefailoverbroken

  - name: nacre-services
    rules:
      # The subscription of a 1.x SDK expires between its polls of an empty service.
      # The second condition keeps one alert firing throughout a crash loop.
      - alert: NacreServiceDown
        expr: >-
          (
            max by (job, namespace_id, group_name, service_name) (nacre_service_available_instances) == 0
            or max by (job, namespace_id, group_name, service_name) (quantile_over_time(0.5, nacre_service_available_instances[10m])) == 0
            and max by (job, namespace_id, group_name, service_name) (changes(nacre_service_available_instances[10m])) > 2
            and max by (job, namespace_id, group_name, service_name) (min_over_time(nacre_service_available_instances[2m])) == 0
          )
          and sum by (job, namespace_id, group_name, service_name) (max_over_time(nacre_service_subscribers[1m])) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The service {{ $labels.service_name }} in {{ $labels.namespace_id }} has no available instance."
          runbook: docs/monitoring.md#nacreservicedown
  - name: nacre-webhooks
    rules:
      - alert: NacreWebhookFailing
        expr: max by (job) (nacre_webhook_warnings{check="webhook-delivery"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A webhook of {{ $labels.job }} fails to deliver."
          runbook: docs/monitoring.md#nacrewebhookfailing
      - alert: NacreWebhookFilterUnmatched
        expr: max by (job) (nacre_webhook_warnings{check="webhook-filter"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A webhook's filter in {{ $labels.job }} matches no namespace."
          runbook: docs/monitoring.md#nacrewebhookfilterunmatched
      - alert: NacreWebhookSettingsDiffer
        expr: max by (job) (nacre_webhook_warnings{check="webhook-settings"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The nodes of {{ $labels.job }} have different webhooks."
          runbook: docs/monitoring.md#nacrewebhooksettingsdiffer
