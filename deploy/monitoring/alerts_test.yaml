# promtool test rules alerts_test.yaml. Samples are a minute apart: a counter that grows by 600 is 10 a second.
rule_files: [alerts.yaml]
evaluation_interval: 1m

tests:
  - name: a busy, healthy region is quiet, also where weights are 3 to 1
    interval: 1m
    input_series:
      - {series: 'headroom_node_info{job="h", instance="a", region="eu"}', values: '1x90'}
      - {series: 'headroom_node_info{job="h", instance="b", region="eu"}', values: '1x90'}
      - {series: 'headroom_answers_total{job="h", instance="a", result="allowed"}', values: '0+342000x90'}
      - {series: 'headroom_answers_total{job="h", instance="a", result="denied"}', values: '0+18000x90'}
      - {series: 'headroom_answers_total{job="h", instance="b", result="allowed"}', values: '0+120000x90'}
      - {series: 'headroom_answers_total{job="h", instance="b", result="denied"}', values: '0x90'}
      - {series: 'headroom_shard_decisions_total{job="h", instance="a", shard="0"}', values: '0+360000x90'}
      - {series: 'headroom_shard_partitions{job="h", instance="a", shard="0"}', values: '3072x90'}
      - {series: 'headroom_shard_decisions_total{job="h", instance="b", shard="0"}', values: '0+120000x90'}
      - {series: 'headroom_shard_partitions{job="h", instance="b", shard="0"}', values: '1024x90'}
      - {series: 'headroom_quota_exhausted_total{job="h", instance="a", limit="monthly"}', values: '0+60x90'}
      - {series: 'headroom_decisions_total{job="h", instance="a", limit="monthly", result="denied"}', values: '0+60x90'}
      - {series: 'headroom_decisions_total{job="h", instance="a", limit="monthly", result="allowed"}', values: '0+6000x90'}
      - {series: 'headroom_quota_keys{job="h", instance="a", limit="monthly"}', values: '100x90'}
      - {series: 'headroom_quota_exhausted_keys{job="h", instance="a", limit="monthly"}', values: '2x90'}
      - {series: 'headroom_errors_total{job="h", instance="a", code="INVALID_ARGUMENT"}', values: '0+60x90'}
      - {series: 'up{job="h", instance="a"}', values: '1x90'}
      - {series: 'headroom_region_live_nodes{job="h", instance="a", peer_region="us"}', values: '3x90'}
      - {series: 'headroom_global_staleness_seconds{job="h", instance="a", peer_region="us", cap="loose"}', values: '0.3x90'}
      - {series: 'headroom_members{job="h", instance="a", state="dead"}', values: '0x90'}
      - {series: 'headroom_pool_used_ratio{job="h", instance="a", pool="counters"}', values: '0.7x90'}
      - {series: 'headroom_degraded_decisions_total{job="h", instance="a"}', values: '0x90'}
      - {series: 'headroom_left_out_total{job="h", instance="a"}', values: '0x90'}
      - {series: 'headroom_errors_total{job="h", instance="a", code="UNAVAILABLE"}', values: '0x90'}
      - {series: 'headroom_connections_refused_total{job="h", instance="a", listener="rpc"}', values: '0x90'}
      - {series: 'headroom_store_failures_total{job="h", instance="a"}', values: '0x90'}
      - {series: 'headroom_audit_entries_total{job="h", instance="a", result="lost"}', values: '0x90'}
      - {series: 'headroom_clock_off_seconds{job="h", instance="a"}', values: '0x90'}
      - {series: 'headroom_limits_last_reload_successful{job="h", instance="a"}', values: '1x90'}
      - {series: 'headroom_files_last_reload_successful{job="h", instance="a"}', values: '1x90'}
      - {series: 'headroom_signal_state{job="h", instance="a", signal="payments", state="closed"}', values: '1x90'}
    promql_expr_test:
      - {expr: 'max_over_time(ALERTS{alertstate="firing"}[1d])', eval_time: 90m, exp_samples: []}

  - name: an idle region is quiet
    interval: 1m
    input_series:
      - {series: 'headroom_node_info{job="h", instance="a", region="eu"}', values: '1x90'}
      - {series: 'headroom_answers_total{job="h", instance="a", result="allowed"}', values: '0x90'}
      - {series: 'headroom_answers_total{job="h", instance="a", result="denied"}', values: '0x90'}
      - {series: 'headroom_shard_decisions_total{job="h", instance="a", shard="0"}', values: '0x90'}
      - {series: 'headroom_shard_partitions{job="h", instance="a", shard="0"}', values: '4096x90'}
      - {series: 'headroom_quota_exhausted_total{job="h", instance="a", limit="monthly"}', values: '0+0x90'}
      - {series: 'headroom_decisions_total{job="h", instance="a", limit="monthly", result="denied"}', values: '0+0x90'}
      - {series: 'headroom_decisions_total{job="h", instance="a", limit="monthly", result="allowed"}', values: '0+0x90'}
      - {series: 'headroom_quota_keys{job="h", instance="a", limit="monthly"}', values: '0x90'}
      - {series: 'headroom_quota_exhausted_keys{job="h", instance="a", limit="monthly"}', values: '0x90'}
      - {series: 'up{job="h", instance="a"}', values: '1x90'}
      - {series: 'headroom_region_live_nodes{job="h", instance="a", peer_region="us"}', values: '3x90'}
      - {series: 'headroom_global_staleness_seconds{job="h", instance="a", peer_region="us", cap="loose"}', values: '0.3x90'}
      - {series: 'headroom_members{job="h", instance="a", state="dead"}', values: '0x90'}
      - {series: 'headroom_pool_used_ratio{job="h", instance="a", pool="counters"}', values: '0x90'}
      - {series: 'headroom_degraded_decisions_total{job="h", instance="a"}', values: '0x90'}
      - {series: 'headroom_left_out_total{job="h", instance="a"}', values: '0x90'}
      - {series: 'headroom_errors_total{job="h", instance="a", code="UNAVAILABLE"}', values: '0x90'}
      - {series: 'headroom_connections_refused_total{job="h", instance="a", listener="rpc"}', values: '0x90'}
      - {series: 'headroom_store_failures_total{job="h", instance="a"}', values: '0x90'}
      - {series: 'headroom_audit_entries_total{job="h", instance="a", result="lost"}', values: '0x90'}
      - {series: 'headroom_clock_off_seconds{job="h", instance="a"}', values: '0x90'}
      - {series: 'headroom_limits_last_reload_successful{job="h", instance="a"}', values: '1x90'}
      - {series: 'headroom_files_last_reload_successful{job="h", instance="a"}', values: '1x90'}
      - {series: 'headroom_signal_state{job="h", instance="a", signal="payments", state="closed"}', values: '1x90'}
    promql_expr_test:
      - {expr: 'max_over_time(ALERTS{alertstate="firing"}[1d])', eval_time: 90m, exp_samples: []}

  - name: a few denied requests, and the first traffic after an idle hour, are no news
    interval: 1m
    input_series:
      - {series: 'headroom_node_info{job="h", instance="a", region="eu"}', values: '1x90'}
      - {series: 'headroom_answers_total{job="h", instance="a", result="allowed"}', values: '0x70 6000+6000x19'}
      - {series: 'headroom_answers_total{job="h", instance="a", result="denied"}', values: '0+6x90'}
    promql_expr_test:
      - {expr: 'max_over_time(ALERTS{alertstate="firing"}[1d])', eval_time: 80m, exp_samples: []}

  - name: a restart with a moment of fallback is quiet
    interval: 1m
    input_series:
      - {series: 'headroom_node_info{job="h", instance="b", region="eu"}', values: '1x40'}
      - {series: 'headroom_node_info{job="h", instance="a", region="eu"}', values: '1x19 stale 1x19'}
      - {series: 'up{job="h", instance="a"}', values: '1x19 0 1x19'}
      - {series: 'headroom_answers_total{job="h", instance="a", result="allowed"}', values: '0+6000x19 stale 0+6000x19'}
      - {series: 'headroom_answers_total{job="h", instance="a", result="denied"}', values: '0x19 stale 0x19'}
      - {series: 'headroom_answers_total{job="h", instance="b", result="allowed"}', values: '0+6000x40'}
      - {series: 'headroom_answers_total{job="h", instance="b", result="denied"}', values: '0x40'}
      - {series: 'headroom_degraded_decisions_total{job="h", instance="b"}', values: '0x19 3000x20'}
      - {series: 'headroom_errors_total{job="h", instance="b", code="UNAVAILABLE"}', values: '0x19 50x20'}
      - {series: 'headroom_members{job="h", instance="b", state="dead"}', values: '0x19 1 0x19'}
    promql_expr_test:
      - {expr: 'max_over_time(ALERTS{alertstate="firing"}[1d])', eval_time: 40m, exp_samples: []}

  - name: one busy key on a region with little load is quiet
    interval: 1m
    input_series:
      - {series: 'headroom_node_info{job="h", instance="a", region="eu"}', values: '1x30'}
      - {series: 'headroom_node_info{job="h", instance="b", region="eu"}', values: '1x30'}
      - {series: 'headroom_answers_total{job="h", instance="a", result="allowed"}', values: '0+6000x30'}
      - {series: 'headroom_answers_total{job="h", instance="a", result="denied"}', values: '0x30'}
      - {series: 'headroom_answers_total{job="h", instance="b", result="allowed"}', values: '0x30'}
      - {series: 'headroom_answers_total{job="h", instance="b", result="denied"}', values: '0x30'}
      - {series: 'headroom_shard_decisions_total{job="h", instance="a", shard="0"}', values: '0+6000x30'}
      - {series: 'headroom_shard_partitions{job="h", instance="a", shard="0"}', values: '2048x30'}
      - {series: 'headroom_shard_decisions_total{job="h", instance="b", shard="0"}', values: '0x30'}
      - {series: 'headroom_shard_partitions{job="h", instance="b", shard="0"}', values: '2048x30'}
    promql_expr_test:
      - {expr: 'max_over_time(ALERTS{alertstate="firing"}[1d])', eval_time: 30m, exp_samples: []}

  - name: a quota in shadow is quiet however many keys have used it up
    interval: 1m
    input_series:
      - {series: 'headroom_quota_exhausted_total{job="h", instance="a", limit="monthly"}', values: '0+0x30'}
      - {series: 'headroom_decisions_total{job="h", instance="a", limit="monthly", result="denied"}', values: '0+0x30'}
      - {series: 'headroom_decisions_total{job="h", instance="a", limit="monthly", result="allowed"}', values: '0+600x30'}
      - {series: 'headroom_quota_keys{job="h", instance="a", limit="monthly"}', values: '10x30'}
      - {series: 'headroom_quota_exhausted_keys{job="h", instance="a", limit="monthly"}', values: '10x30'}
    promql_expr_test:
      - {expr: 'max_over_time(ALERTS{alertstate="firing"}[1d])', eval_time: 30m, exp_samples: []}

  - name: a target that is no Headroom node is not ours to report
    interval: 1m
    input_series:
      - {series: 'up{job="h", instance="a"}', values: '0x30'}
    promql_expr_test:
      - {expr: 'max_over_time(ALERTS{alertstate="firing"}[1d])', eval_time: 30m, exp_samples: []}

  - name: denials are summed over the region
    interval: 1m
    input_series:
      - {series: 'headroom_node_info{job="h", instance="a", region="eu"}', values: '1x30'}
      - {series: 'headroom_node_info{job="h", instance="b", region="eu"}', values: '1x30'}
      - {series: 'headroom_answers_total{job="h", instance="a", result="allowed"}', values: '0+600x30'}
      - {series: 'headroom_answers_total{job="h", instance="a", result="denied"}', values: '0+600x30'}
      - {series: 'headroom_answers_total{job="h", instance="b", result="allowed"}', values: '0+1200x30'}
      - {series: 'headroom_answers_total{job="h", instance="b", result="denied"}', values: '0x30'}
    alert_rule_test:
      - {alertname: HeadroomHighDenialRatio, eval_time: 9m, exp_alerts: []}
      - alertname: HeadroomHighDenialRatio
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: h, region: eu}
            exp_annotations:
              summary: "25% of the requests in eu are denied."
              runbook: docs/operate/troubleshooting.md#many-requests-are-denied

  - name: many keys have used up a quota
    interval: 1m
    input_series:
      - {series: 'headroom_quota_exhausted_total{job="h", instance="a", limit="monthly"}', values: '0+30x30'}
      - {series: 'headroom_decisions_total{job="h", instance="a", limit="monthly", result="denied"}', values: '0+30x30'}
      - {series: 'headroom_decisions_total{job="h", instance="a", limit="monthly", result="allowed"}', values: '0+570x30'}
      - {series: 'headroom_quota_keys{job="h", instance="a", limit="monthly"}', values: '100x30'}
      - {series: 'headroom_quota_exhausted_keys{job="h", instance="a", limit="monthly"}', values: '20x30'}
    alert_rule_test:
      - {alertname: HeadroomQuotaExhaustion, eval_time: 9m, exp_alerts: []}
      - alertname: HeadroomQuotaExhaustion
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: h, limit: monthly}
            exp_annotations:
              summary: "Keys have used up the quota monthly; it denies 5% of its requests."
              runbook: docs/operate/troubleshooting.md#many-requests-are-denied

  - name: a strict quota, whose keys are not counted, is used up
    interval: 1m
    input_series:
      - {series: 'headroom_quota_exhausted_total{job="h", instance="a", limit="monthly"}', values: '0+300x30'}
      - {series: 'headroom_decisions_total{job="h", instance="a", limit="monthly", result="denied"}', values: '0+300x30'}
      - {series: 'headroom_decisions_total{job="h", instance="a", limit="monthly", result="allowed"}', values: '0+300x30'}
    alert_rule_test:
      - {alertname: HeadroomQuotaExhaustion, eval_time: 9m, exp_alerts: []}
      - alertname: HeadroomQuotaExhaustion
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: h, limit: monthly}
            exp_annotations:
              summary: "Keys have used up the quota monthly; it denies 50% of its requests."
              runbook: docs/operate/troubleshooting.md#many-requests-are-denied

  - name: one worker has most of the load
    interval: 1m
    input_series:
      - {series: 'headroom_node_info{job="h", instance="a", region="eu"}', values: '1x30'}
      - {series: 'headroom_node_info{job="h", instance="b", region="eu"}', values: '1x30'}
      - {series: 'headroom_answers_total{job="h", instance="a", result="allowed"}', values: '0+540000x30'}
      - {series: 'headroom_answers_total{job="h", instance="a", result="denied"}', values: '0x30'}
      - {series: 'headroom_answers_total{job="h", instance="b", result="allowed"}', values: '0+60000x30'}
      - {series: 'headroom_answers_total{job="h", instance="b", result="denied"}', values: '0x30'}
      - {series: 'headroom_shard_decisions_total{job="h", instance="a", shard="0"}', values: '0+540000x30'}
      - {series: 'headroom_shard_partitions{job="h", instance="a", shard="0"}', values: '2048x30'}
      - {series: 'headroom_shard_decisions_total{job="h", instance="b", shard="0"}', values: '0+60000x30'}
      - {series: 'headroom_shard_partitions{job="h", instance="b", shard="0"}', values: '2048x30'}
    alert_rule_test:
      - {alertname: HeadroomShardImbalance, eval_time: 14m, exp_alerts: []}
      - alertname: HeadroomShardImbalance
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning, job: h, region: eu, instance: a, shard: "0"}
            exp_annotations:
              summary: "Worker 0 of a has 1.8 times its share of the load."
              runbook: docs/operate/troubleshooting.md#load-is-high-or-uneven

  - name: traffic rises tenfold and stays there
    interval: 1m
    input_series:
      - {series: 'headroom_node_info{job="h", instance="a", region="eu"}', values: '1x150'}
      - {series: 'headroom_answers_total{job="h", instance="a", result="allowed"}', values: '0+600x70 48000+6000x79'}
      - {series: 'headroom_answers_total{job="h", instance="a", result="denied"}', values: '0x150'}
    alert_rule_test:
      - {alertname: HeadroomTrafficSpike, eval_time: 70m, exp_alerts: []}
      - alertname: HeadroomTrafficSpike
        eval_time: 76m
        exp_alerts:
          - exp_labels: {severity: warning, job: h, region: eu}
            exp_annotations:
              summary: "Traffic in eu is over three times that of the last hour."
              runbook: docs/operate/troubleshooting.md#load-is-high-or-uneven
      - {alertname: HeadroomTrafficSpike, eval_time: 150m, exp_alerts: []}

  - name: traffic ends
    interval: 1m
    input_series:
      - {series: 'headroom_node_info{job="h", instance="a", region="eu"}', values: '1x150'}
      - {series: 'headroom_answers_total{job="h", instance="a", result="allowed"}', values: '0+6000x70 420000x79'}
      - {series: 'headroom_answers_total{job="h", instance="a", result="denied"}', values: '0x150'}
    alert_rule_test:
      - {alertname: HeadroomTrafficDrop, eval_time: 70m, exp_alerts: []}
      - alertname: HeadroomTrafficDrop
        eval_time: 78m
        exp_alerts:
          - exp_labels: {severity: warning, job: h, region: eu}
            exp_annotations:
              summary: "Traffic in eu is under a quarter of that of the last hour."
              runbook: docs/operate/troubleshooting.md#nothing-is-limited
      - {alertname: HeadroomTrafficDrop, eval_time: 150m, exp_alerts: []}

  - name: the fallback decides for ten minutes
    interval: 1m
    input_series:
      - {series: 'headroom_node_info{job="h", instance="a", region="eu"}', values: '1x30'}
      - {series: 'headroom_answers_total{job="h", instance="a", result="allowed"}', values: '0+600x30'}
      - {series: 'headroom_answers_total{job="h", instance="a", result="denied"}', values: '0x30'}
      - {series: 'headroom_degraded_decisions_total{job="h", instance="a"}', values: '0x10 300+300x9 3000x10'}
    alert_rule_test:
      - {alertname: HeadroomDegradedAnswers, eval_time: 12m, exp_alerts: []}
      - alertname: HeadroomDegradedAnswers
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: critical, job: h, region: eu}
            exp_annotations:
              summary: "50% of the answers in eu are made without the counter's owner."
              runbook: docs/operate/troubleshooting.md#answers-are-degraded
      - {alertname: HeadroomDegradedAnswers, eval_time: 25m, exp_alerts: []}

  - name: a region is silent once no node hears it
    interval: 1m
    input_series:
      - {series: 'headroom_node_info{job="h", instance="a", region="eu"}', values: '1x30'}
      - {series: 'headroom_node_info{job="h", instance="b", region="eu"}', values: '1x30'}
      - {series: 'headroom_region_live_nodes{job="h", instance="a", peer_region="us"}', values: '0x20 3x9'}
      - {series: 'headroom_region_live_nodes{job="h", instance="b", peer_region="us"}', values: '3x10 0x9 3x9'}
    alert_rule_test:
      - {alertname: HeadroomRegionSilent, eval_time: 12m, exp_alerts: []}
      - alertname: HeadroomRegionSilent
        eval_time: 14m
        exp_alerts:
          - exp_labels: {severity: critical, job: h, region: eu, peer_region: us}
            exp_annotations:
              summary: "eu hears no node of us."
              runbook: docs/operate/troubleshooting.md#a-region-is-silent
      - {alertname: HeadroomRegionSilent, eval_time: 22m, exp_alerts: []}

  - name: a link is down one way, for one node
    interval: 1m
    input_series:
      - {series: 'headroom_node_info{job="h", instance="a", region="eu"}', values: '1x20'}
      - {series: 'headroom_node_info{job="h", instance="b", region="eu"}', values: '1x20'}
      - {series: 'headroom_link_down{job="h", instance="a", peer_region="us", direction="inbound"}', values: '0x5 1x9 0x4'}
      - {series: 'headroom_link_down{job="h", instance="a", peer_region="us", direction="outbound"}', values: '0x20'}
      - {series: 'headroom_link_down{job="h", instance="b", peer_region="us", direction="inbound"}', values: '0x20'}
    alert_rule_test:
      - {alertname: HeadroomLinkDown, eval_time: 7m, exp_alerts: []}
      - alertname: HeadroomLinkDown
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: warning, job: h, region: eu, peer_region: us}
            exp_annotations:
              summary: "The link between eu and us is down. A third region carries its packets."
              runbook: docs/operate/runbook/regions.md#a-link-is-down
      - {alertname: HeadroomLinkDown, eval_time: 17m, exp_alerts: []}

  - name: usage reports stop
    interval: 1m
    input_series:
      - {series: 'headroom_node_info{job="h", instance="a", region="eu"}', values: '1x20'}
      - {series: 'headroom_global_staleness_seconds{job="h", instance="a", peer_region="us", cap="loose"}', values: '0.2x5 30+60x14'}
    alert_rule_test:
      - {alertname: HeadroomGlobalLimitsStale, eval_time: 7m, exp_alerts: []}
      - alertname: HeadroomGlobalLimitsStale
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: warning, job: h, region: eu, peer_region: us}
            exp_annotations:
              summary: "eu gets no reports about global limits from us."
              runbook: docs/operate/troubleshooting.md#a-region-is-silent

  - name: urgent reports are late, and not because the region is silent
    interval: 1m
    input_series:
      - {series: 'headroom_node_info{job="h", instance="a", region="eu"}', values: '1x30'}
      - {series: 'headroom_global_staleness_seconds{job="h", instance="a", peer_region="us", cap="loose"}', values: '0.2x15 30+60x14'}
      - {series: 'headroom_loose_report_age_seconds{job="h", instance="a", peer_region="us", class="low"}', values: '60x30'}
      - {series: 'headroom_loose_report_age_seconds{job="h", instance="a", peer_region="us", class="urgent"}', values: '0x5 3x24'}
    alert_rule_test:
      - {alertname: HeadroomUrgentReportsLate, eval_time: 7m, exp_alerts: []}
      - alertname: HeadroomUrgentReportsLate
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: critical, job: h, region: eu, peer_region: us}
            exp_annotations:
              summary: "us learns too late which loose caps are spent in eu."
              runbook: docs/operate/runbook/regions.md#reports-are-late
      - {alertname: HeadroomUrgentReportsLate, eval_time: 20m, exp_alerts: []}

  - name: one region has another strict cap for a while
    interval: 1m
    input_series:
      - {series: 'headroom_disagreeing_nodes{job="h", instance="a", about="strict"}', values: '0x5 3x19 0x10'}
      - {series: 'headroom_disagreeing_nodes{job="h", instance="a", about="regions"}', values: '0x5 1x9 0x20'}
    alert_rule_test:
      - {alertname: HeadroomNodesDisagree, eval_time: 19m, exp_alerts: []}
      - alertname: HeadroomNodesDisagree
        eval_time: 22m
        exp_alerts:
          - exp_labels: {severity: warning, job: h, about: strict}
            exp_annotations:
              summary: "Nodes have different files; they disagree about: strict."
              runbook: docs/operate/runbook/regions.md#nodes-disagree
      - {alertname: HeadroomNodesDisagree, eval_time: 28m, exp_alerts: []}

  - name: a problem alerts once for its region, unless it has an alert of its own
    interval: 1m
    input_series:
      - {series: 'headroom_node_info{job="h", instance="a", region="eu"}', values: '1x35'}
      - {series: 'headroom_node_info{job="h", instance="b", region="eu"}', values: '1x35'}
      - {series: 'headroom_node_info{job="h", instance="c", region="us"}', values: '1x35'}
      - {series: 'headroom_problems{job="h", instance="a", kind="files_differ"}', values: '0x5 2x19 0x10'}
      - {series: 'headroom_problems{job="h", instance="b", kind="files_differ"}', values: '0x5 1x19 0x10'}
      - {series: 'headroom_problems{job="h", instance="a", kind="member_down"}', values: '1x35'}
      - {series: 'headroom_problems{job="h", instance="a", kind="clock_wrong"}', values: '1x35'}
      - {series: 'headroom_problems{job="h", instance="a", kind="nodes_disagree"}', values: '1x35'}
      - {series: 'headroom_disagreeing_nodes{job="h", instance="a", about="strict"}', values: '1x35'}
      - {series: 'headroom_problems{job="h", instance="c", kind="nodes_disagree"}', values: '0x5 1x19 0x10'}
      - {series: 'headroom_disagreeing_nodes{job="h", instance="c", about="strict"}', values: '0x35'}
    alert_rule_test:
      - {alertname: HeadroomProblem, eval_time: 19m, exp_alerts: []}
      - alertname: HeadroomProblem
        eval_time: 22m
        exp_alerts:
          - exp_labels: {severity: warning, job: h, region: eu, kind: files_differ}
            exp_annotations:
              summary: "Nodes of eu report files_differ. Run headroom status there."
              runbook: docs/operate/troubleshooting.md#a-node-reports-a-problem
          - exp_labels: {severity: warning, job: h, region: us, kind: nodes_disagree}
            exp_annotations:
              summary: "Nodes of us report nodes_disagree. Run headroom status there."
              runbook: docs/operate/troubleshooting.md#a-node-reports-a-problem
      - {alertname: HeadroomProblem, eval_time: 28m, exp_alerts: []}

  - name: a node stays dead
    interval: 1m
    input_series:
      - {series: 'headroom_members{job="h", instance="a", state="dead"}', values: '0x5 1x14'}
      - {series: 'headroom_members{job="h", instance="b", state="dead"}', values: '0x5 1x14'}
    alert_rule_test:
      - {alertname: HeadroomNodeDead, eval_time: 9m, exp_alerts: []}
      - alertname: HeadroomNodeDead
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: h}
            exp_annotations:
              summary: "Dead nodes: 1."
              runbook: docs/operate/troubleshooting.md#a-node-is-down

  - name: a node cannot be scraped
    interval: 1m
    input_series:
      - {series: 'headroom_node_info{job="h", instance="a", region="eu"}', values: '1x5 stale'}
      - {series: 'up{job="h", instance="a"}', values: '1x5 0x14'}
    alert_rule_test:
      - {alertname: HeadroomScrapeFailing, eval_time: 9m, exp_alerts: []}
      - alertname: HeadroomScrapeFailing
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: h, instance: a}
            exp_annotations:
              summary: "a does not answer at /metrics."
              runbook: docs/operate/troubleshooting.md#a-node-is-down

  - name: a node cannot be scraped for over a day, and is then removed
    interval: 4m
    input_series:
      - {series: 'headroom_node_info{job="h", instance="a", region="eu"}', values: '1x5 stale'}
      - {series: 'up{job="h", instance="a"}', values: '1x5 0x400 stale'}
    alert_rule_test:
      - alertname: HeadroomScrapeFailing
        eval_time: 26h
        exp_alerts:
          - exp_labels: {severity: warning, job: h, instance: a}
            exp_annotations:
              summary: "a does not answer at /metrics."
              runbook: docs/operate/troubleshooting.md#a-node-is-down
      - {alertname: HeadroomScrapeFailing, eval_time: 28h, exp_alerts: []}

  - name: a node has never answered, as when Prometheus lacks a token
    interval: 1m
    input_series:
      - {series: 'up{job="headroom", instance="a"}', values: '0x10'}
    alert_rule_test:
      - alertname: HeadroomScrapeFailing
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: headroom, instance: a}
            exp_annotations:
              summary: "a does not answer at /metrics."
              runbook: docs/operate/troubleshooting.md#a-node-is-down

  - name: a pool fills
    interval: 1m
    input_series:
      - {series: 'headroom_pool_used_ratio{job="h", instance="a", pool="leases"}', values: '0.8x5 0.9x14'}
    alert_rule_test:
      - {alertname: HeadroomPoolNearFull, eval_time: 9m, exp_alerts: []}
      - alertname: HeadroomPoolNearFull
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: h, instance: a, pool: leases}
            exp_annotations:
              summary: "The pool leases of a is 90% full."
              runbook: docs/operate/troubleshooting.md#memory-is-nearly-full

  - name: copies give way, briefly in a restart and then for long
    interval: 1m
    input_series:
      - {series: 'headroom_copies_missing{job="h", instance="a"}', values: '0 700x3 0x4 700x20'}
    alert_rule_test:
      - {alertname: HeadroomCopiesMissing, eval_time: 15m, exp_alerts: []}
      - alertname: HeadroomCopiesMissing
        eval_time: 22m
        exp_alerts:
          - exp_labels: {severity: warning, job: h, instance: a}
            exp_annotations:
              summary: "a has no room for the standby copies of 700 partitions."
              runbook: docs/operate/runbook/memory.md#get-missing-copies-back

  - name: dormant counters give way
    interval: 1m
    input_series:
      - {series: 'headroom_dormant_dropped_total{job="h", instance="a"}', values: '0x5 40x24'}
    alert_rule_test:
      - {alertname: HeadroomDormantCountersDropped, eval_time: 5m, exp_alerts: []}
      - alertname: HeadroomDormantCountersDropped
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: h, instance: a}
            exp_annotations:
              summary: "a drops the counters of removed limits; a rollback will not find them."
              runbook: docs/operate/runbook/rollback.md#when-dormant-counters-are-lost
      - {alertname: HeadroomDormantCountersDropped, eval_time: 20m, exp_alerts: []}

  - name: copies find no room
    interval: 1m
    input_series:
      - {series: 'headroom_left_out_total{job="h", instance="a"}', values: '0x5 40x24'}
    alert_rule_test:
      - {alertname: HeadroomCountersLeftOut, eval_time: 5m, exp_alerts: []}
      - alertname: HeadroomCountersLeftOut
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: h, instance: a}
            exp_annotations:
              summary: "a has no room for the counters of other nodes."
              runbook: docs/operate/troubleshooting.md#memory-is-nearly-full
      - {alertname: HeadroomCountersLeftOut, eval_time: 20m, exp_alerts: []}

  - name: requests keep failing
    interval: 1m
    input_series:
      - {series: 'headroom_errors_total{job="h", instance="a", code="UNAVAILABLE"}', values: '0x5 10+10x14'}
    alert_rule_test:
      - {alertname: HeadroomRequestsFailing, eval_time: 9m, exp_alerts: []}
      - alertname: HeadroomRequestsFailing
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, job: h, instance: a, code: UNAVAILABLE}
            exp_annotations:
              summary: "a answers requests with UNAVAILABLE."
              runbook: docs/operate/troubleshooting.md#requests-or-connections-fail

  - name: connections keep being refused
    interval: 1m
    input_series:
      - {series: 'headroom_connections_refused_total{job="h", instance="a", listener="rpc"}', values: '0x5 10+10x14'}
    alert_rule_test:
      - {alertname: HeadroomConnectionsRefused, eval_time: 9m, exp_alerts: []}
      - alertname: HeadroomConnectionsRefused
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, job: h, instance: a, listener: rpc}
            exp_annotations:
              summary: "a refuses connections to rpc."
              runbook: docs/operate/troubleshooting.md#requests-or-connections-fail

  - name: the disk is full
    interval: 1m
    input_series:
      - {series: 'headroom_store_failures_total{job="h", instance="a"}', values: '0x5 10+10x14'}
    alert_rule_test:
      - {alertname: HeadroomStoreFailing, eval_time: 7m, exp_alerts: []}
      - alertname: HeadroomStoreFailing
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: critical, job: h, instance: a}
            exp_annotations:
              summary: "a cannot write to its disk."
              runbook: docs/operate/troubleshooting.md#the-disk-is-full

  - name: the disk hangs for 40 s
    interval: 15s
    input_series:
      - {series: 'headroom_store_stall_seconds{job="h", instance="a"}', values: '0x6 10 25 40 0x10'}
    alert_rule_test:
      - {alertname: HeadroomStoreStalled, eval_time: 1m, exp_alerts: []}
      - alertname: HeadroomStoreStalled
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: h, instance: a}
            exp_annotations:
              summary: "a waits for a write to its disk that does not finish."
              runbook: docs/operate/troubleshooting.md#the-disk-hangs
      - {alertname: HeadroomStoreStalled, eval_time: 3m, exp_alerts: []}

  - name: the decision log loses entries
    interval: 1m
    input_series:
      - {series: 'headroom_audit_entries_total{job="h", instance="a", result="lost"}', values: '0x5 40x24'}
      - {series: 'headroom_audit_entries_total{job="h", instance="a", result="written"}', values: '0+60x29'}
    alert_rule_test:
      - {alertname: HeadroomAuditEntriesLost, eval_time: 5m, exp_alerts: []}
      - alertname: HeadroomAuditEntriesLost
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: h, instance: a, result: lost}
            exp_annotations:
              summary: "a has lost entries of its decision log."
              runbook: docs/operate/troubleshooting.md#the-disk-is-full
      - {alertname: HeadroomAuditEntriesLost, eval_time: 20m, exp_alerts: []}

  - name: a limits file is refused
    interval: 1m
    input_series:
      - {series: 'headroom_limits_last_reload_successful{job="h", instance="a"}', values: '1x5 0x14'}
    alert_rule_test:
      - {alertname: HeadroomReloadFailed, eval_time: 9m, exp_alerts: []}
      - alertname: HeadroomReloadFailed
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: h, instance: a}
            exp_annotations:
              summary: "a has refused a changed file, and runs on the old one."
              runbook: docs/operate/runbook/limits.md#when-a-node-refuses-the-file

  - name: a certificate is refused
    interval: 1m
    input_series:
      - {series: 'headroom_files_last_reload_successful{job="h", instance="a"}', values: '1x5 0x14'}
    alert_rule_test:
      - {alertname: HeadroomReloadFailed, eval_time: 9m, exp_alerts: []}
      - alertname: HeadroomReloadFailed
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: h, instance: a}
            exp_annotations:
              summary: "a has refused a changed file, and runs on the old one."
              runbook: docs/operate/runbook/limits.md#when-a-node-refuses-the-file

  - name: a node loses its majority, and another only restarts
    interval: 1m
    input_series:
      - {series: 'headroom_has_majority{job="h", instance="a"}', values: '1x5 0x14'}
      - {series: 'headroom_has_majority{job="h", instance="b"}', values: '1x8 0 1x10'}
    alert_rule_test:
      - {alertname: HeadroomNoMajority, eval_time: 7m, exp_alerts: []}
      - alertname: HeadroomNoMajority
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: critical, job: h, instance: a}
            exp_annotations:
              summary: "a is not part of a majority of its region."
              runbook: docs/operate/troubleshooting.md#a-node-has-no-majority

  - name: a put stays in force over the file
    interval: 1m
    input_series:
      - {series: 'headroom_limits_overruled{job="h", instance="a"}', values: '0x5 2x70'}
    alert_rule_test:
      - {alertname: HeadroomLimitsOverruled, eval_time: 60m, exp_alerts: []}
      - alertname: HeadroomLimitsOverruled
        eval_time: 70m
        exp_alerts:
          - exp_labels: {severity: warning, job: h}
            exp_annotations:
              summary: "Limits of the file that a put or a delete overrules: 2."
              runbook: docs/operate/runbook/limits.md#change-a-limit-at-run-time

  - name: one certificate expires in 13 days, and another in 15
    interval: 1m
    input_series:
      - {series: 'headroom_certificate_expiry_timestamp_seconds{job="h", instance="a", listener="cluster"}', values: '1123200x20'}
      - {series: 'headroom_certificate_expiry_timestamp_seconds{job="h", instance="a", listener="api"}', values: '1296000x20'}
    alert_rule_test:
      - alertname: HeadroomCertificateExpiring
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: h, instance: a, listener: cluster}
            exp_annotations:
              summary: "The certificate for cluster on a expires within 14 days."
              runbook: docs/operate/runbook/secrets.md#renew-a-certificate

  - name: a clock is two hours off
    interval: 1m
    input_series:
      - {series: 'headroom_clock_off_seconds{job="h", instance="a"}', values: '0x5 7200x14'}
    alert_rule_test:
      - {alertname: HeadroomClockWrong, eval_time: 9m, exp_alerts: []}
      - alertname: HeadroomClockWrong
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: h, instance: a}
            exp_annotations:
              summary: "The clock of a is 2h 0m 0s off its region's."
              runbook: docs/operate/troubleshooting.md#a-clock-is-wrong

  - name: the clocks of a region are five minutes off
    interval: 1m
    input_series:
      - {series: 'headroom_region_clock_off_seconds{job="h", instance="a", clock_region="us"}', values: '0x5 300x14'}
      - {series: 'headroom_region_clock_off_seconds{job="h", instance="b", clock_region="us"}', values: '0x5 300x14'}
      - {series: 'headroom_region_clock_off_seconds{job="h", instance="a", clock_region="eu"}', values: '0x20'}
    alert_rule_test:
      - {alertname: HeadroomRegionClockWrong, eval_time: 6m, exp_alerts: []}
      - alertname: HeadroomRegionClockWrong
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, job: h, clock_region: us}
            exp_annotations:
              summary: "The clocks of us are 5m 0s off a region's time."
              runbook: docs/operate/runbook/regions.md#the-clocks-of-a-region-are-wrong

  - name: a node is overloaded for a moment, and then for good
    interval: 1m
    input_series:
      - {series: 'headroom_overload_refusals_total{job="h", instance="a"}', values: '0x2 500x7 1000+1000x10'}
    alert_rule_test:
      - {alertname: HeadroomOverloaded, eval_time: 6m, exp_alerts: []}
      - alertname: HeadroomOverloaded
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: critical, job: h, instance: a}
            exp_annotations:
              summary: "a is overloaded, and refuses or delays requests."
              runbook: docs/operate/runbook/overload.md#a-node-is-overloaded

  - name: a standalone node reads late, and refuses nothing
    interval: 1m
    input_series:
      - {series: 'headroom_problems{job="h", instance="a", kind="overloaded"}', values: '0x2 1x10'}
    alert_rule_test:
      - alertname: HeadroomOverloaded
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: critical, job: h, instance: a}
            exp_annotations:
              summary: "a is overloaded, and refuses or delays requests."
              runbook: docs/operate/runbook/overload.md#a-node-is-overloaded

  - name: a breaker does not close
    interval: 1m
    input_series:
      - {series: 'headroom_node_info{job="h", instance="a", region="eu"}', values: '1x20'}
      - {series: 'headroom_signal_state{job="h", instance="a", signal="payments", state="closed"}', values: '1x5 0x14'}
    alert_rule_test:
      - {alertname: HeadroomBreakerOpen, eval_time: 9m, exp_alerts: []}
      - alertname: HeadroomBreakerOpen
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: h, region: eu, signal: payments}
            exp_annotations:
              summary: "The breaker payments in eu has not closed for five minutes."
              runbook: docs/operate/troubleshooting.md#many-requests-are-denied
