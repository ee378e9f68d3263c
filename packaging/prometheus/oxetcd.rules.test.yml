# Tests of the rules that join series or depend on the time. `cargo xtask manual --only alerts` runs them with promtool.
rule_files: [oxetcd.rules.yml]
tests:
  - name: a member that is down fires, and other targets of its job do not
    interval: 1m
    input_series:
      - { series: 'up{job="pods", instance="m1"}', values: "1x30" }
      - { series: 'up{job="pods", instance="m2"}', values: "1x4 0x25" }
      - { series: 'up{job="pods", instance="web"}', values: "0x30" }
      - { series: 'etcd_server_has_leader{job="pods", instance="m1"}', values: "1x30" }
      - { series: 'etcd_server_has_leader{job="pods", instance="m2"}', values: "1x4 stale" }
      - { series: 'etcd_network_active_peers{job="pods", instance="m1", Remote="b2"}', values: "1x4 0x25" }
    alert_rule_test:
      - { eval_time: 7m, alertname: OxetcdMemberDown }
      - { eval_time: 7m, alertname: OxetcdPeerUnreachable }
      - eval_time: 30m
        alertname: OxetcdMemberDown
        exp_alerts:
          - exp_labels: { job: pods, instance: m2, severity: critical }
            exp_annotations: { summary: "m2 does not answer scrapes; run etcdctl doctor." }
      - eval_time: 30m
        alertname: OxetcdPeerUnreachable
        exp_alerts:
          - exp_labels: { job: pods, instance: m1, Remote: b2, severity: warning }
            exp_annotations: { summary: "m1 cannot reach member b2, which may be down; run etcdctl doctor." }
  - name: a removed member does not fire, although etcd keeps its series
    interval: 1m
    input_series:
      - { series: 'etcd_network_active_peers{instance="m1", Remote="b2"}', values: "0x10" }
      - { series: 'etcd_network_known_peers{instance="m1", Remote="b2"}', values: "1x10" }
      - { series: 'etcd_network_active_peers{instance="m1", Remote="c3"}', values: "0x10" }
      - { series: 'etcd_network_known_peers{instance="m1", Remote="c3"}', values: "0x10" }
    alert_rule_test:
      - eval_time: 10m
        alertname: OxetcdPeerUnreachable
        exp_alerts:
          - exp_labels: { instance: m1, Remote: b2, severity: warning }
            exp_annotations: { summary: "m1 cannot reach member b2, which may be down; run etcdctl doctor." }
  - name: a certificate warns 14 days ahead, and is critical once it has expired
    interval: 1m
    input_series:
      # The tests begin at the time 0. These expire after 14 days and an hour, and after an hour.
      - { series: 'oxetcd_tls_certificate_expiry_timestamp_seconds{instance="m1", flag="cert-file"}', values: "1213200x90" }
      - { series: 'oxetcd_tls_certificate_expiry_timestamp_seconds{instance="m2", flag="peer-cert-file"}', values: "3600x90" }
    alert_rule_test:
      - eval_time: 59m
        alertname: OxetcdCertificateExpiresSoon
        exp_alerts:
          - &m2_expires
            exp_labels: { instance: m2, flag: peer-cert-file, severity: warning }
            exp_annotations: { summary: "The certificate in --peer-cert-file of m2 expires within 14 days: renew it." }
      - eval_time: 80m
        alertname: OxetcdCertificateExpiresSoon
        exp_alerts:
          - *m2_expires
          - exp_labels: { instance: m1, flag: cert-file, severity: warning }
            exp_annotations: { summary: "The certificate in --cert-file of m1 expires within 14 days: renew it." }
      - { eval_time: 59m, alertname: OxetcdCertificateExpired }
      - eval_time: 61m
        alertname: OxetcdCertificateExpired
        exp_alerts:
          - exp_labels: { instance: m2, flag: peer-cert-file, severity: critical }
            exp_annotations: { summary: "The certificate in --peer-cert-file of m2 has expired, so new connections fail: renew it." }
