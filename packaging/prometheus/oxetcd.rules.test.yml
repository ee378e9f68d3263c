# Tests of the rules that join series. Run `promtool test rules` on this file.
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
