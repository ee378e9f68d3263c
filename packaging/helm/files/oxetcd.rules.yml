# Alert rules for Prometheus. The rules written for etcd work as well; these also use this server's own metrics.
groups:
  - name: oxetcd
    rules:
      # These two need no job name. The first takes any target that was a member within the last day, and also works when no member
      # is left. The second also sees a member that has no target, such as a pod that was deleted.
      - alert: OxetcdMemberDown
        expr: up == 0 and on (job, instance) last_over_time(etcd_server_has_leader[1d])
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer scrapes; run etcdctl doctor."
      - alert: OxetcdPeerUnreachable
        # An official member keeps the series of a removed member until it restarts.
        expr: etcd_network_active_peers == 0 unless etcd_network_known_peers == 0
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot reach member {{ $labels.Remote }}, which may be down; run etcdctl doctor."
      - alert: OxetcdNoLeader
        expr: etcd_server_has_leader == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has no leader and cannot accept writes."
      - alert: OxetcdRedirectsClients
        expr: avg_over_time(oxetcd_redirecting_clients[5m]) > 0.1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is cut off or its disk hangs, so it sends clients to other members; run etcdctl doctor."
      - alert: OxetcdManyElections
        expr: increase(etcd_server_leader_changes_seen_total[15m]) > 3
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has seen {{ $value }} elections in 15 minutes: check disk and network latency."
      - alert: OxetcdSlowDisk
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "WAL fsync takes {{ $value }} s on {{ $labels.instance }}."
      - alert: OxetcdDiskStalls
        expr: sum without (le) (increase(etcd_disk_wal_fsync_duration_seconds_count[15m])) - sum without (le) (increase(etcd_disk_wal_fsync_duration_seconds_bucket{le="1.024"}[15m])) > 2
        labels: { severity: warning }
        annotations:
          summary: "Several WAL syncs on {{ $labels.instance }} took over a second; search its log for slow fdatasync."
      - alert: OxetcdAlarm
        expr: etcd_debugging_server_alarms == 1
        labels: { severity: critical }
        annotations:
          summary: "Alarm {{ $labels.alarm_type }} of member {{ $labels.server_id }} stops writes; run etcdctl doctor."
      - alert: OxetcdNearlyFull
        expr: etcd_mvcc_db_total_size_in_use_in_bytes / (etcd_server_quota_backend_bytes > 0) > 0.9
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its quota: compact, or raise it."
      - alert: OxetcdTurnsRequestsAway
        expr: sum without (reason) (rate(oxetcd_requests_refused_total[5m])) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} rejects {{ $value }} requests per second."
      - alert: OxetcdShortOfMemory
        expr: sum without (client, reason) (rate(oxetcd_held_back_total{reason=~"memory.*|stalled"}[5m])) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Clients of {{ $labels.instance }} wait for memory: find them in its log, or raise --memory-budget-bytes."
      - alert: OxetcdEngineTooSlow
        expr: rate(oxetcd_apply_held_back_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The apply loop is blocked by the storage engine on {{ $labels.instance }}."
      - alert: OxetcdCorruptionCheckAbandoned
        expr: oxetcd_corruption_check_abandoned == 1
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} gave up a corruption check that held back a compaction; run etcdctl doctor."
      - alert: OxetcdMembershipMismatch
        expr: oxetcd_membership_mismatch == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} counts quorums by other members than it lists; run etcdctl doctor."
      - alert: OxetcdArchiveBehind
        expr: oxetcd_archive_age_seconds > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Changes on {{ $labels.instance }} have not been archived for {{ $value | humanizeDuration }}."
      - alert: OxetcdArchiveLostObjects
        expr: increase(oxetcd_archive_losses_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Objects have disappeared from the archive of {{ $labels.instance }}; run etcdutl archive verify."
      - alert: OxetcdArchiveFailing
        expr: increase(oxetcd_archive_failures_total[5m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} keeps failing to check or update its archive."
      - alert: OxetcdAutopilotWaits
        expr: oxetcd_autopilot_waiting == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Autopilot on {{ $labels.instance }} cannot act; its log says which command ends the wait."
      - alert: OxetcdLimitRefusesRequests
        expr: increase(oxetcd_limit_refused_total[5m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "A limit on {{ $labels.kind }} keeps refusing requests at {{ $labels.instance }}; run etcdctl limit list."
      - alert: OxetcdPrefixNearlyFull
        expr: oxetcd_limit_highest_use_ratio{kind=~"bytes|keys"} > 0.9
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "A prefix uses {{ $value | humanizePercentage }} of its limit on {{ $labels.kind }}; run etcdctl limit list."
      - alert: OxetcdFewFilesLeft
        expr: process_open_fds / process_max_fds > 0.8
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors."
      - alert: OxetcdCertificatesNotRead
        expr: increase(oxetcd_tls_reload_failures_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} failed to reload its TLS files."
      # The first rule waits until 14 days are left, because tools such as cert-manager renew 30 days ahead.
      - alert: OxetcdCertificateExpiresSoon
        expr: oxetcd_tls_certificate_expiry_timestamp_seconds - time() < 1209600
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The certificate in --{{ $labels.flag }} of {{ $labels.instance }} expires within 14 days: renew it."
      - alert: OxetcdCertificateExpired
        expr: oxetcd_tls_certificate_expiry_timestamp_seconds - time() < 0
        labels: { severity: critical }
        annotations:
          summary: "The certificate in --{{ $labels.flag }} of {{ $labels.instance }} has expired, so new connections fail: renew it."
