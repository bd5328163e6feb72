# Prometheus rules for Headroom. The annotation `runbook` names the page that says what to do about an alert: in the
# source, or in /usr/share/doc/headroom.
# After a change: promtool test rules alerts_test.yaml
groups:
  - name: headroom-traffic
    rules:
      - record: region_result:headroom_answers:rate5m
        expr: |
          sum by (job, region, result) (
            rate(headroom_answers_total[5m]) * on (job, instance) group_left (region) headroom_node_info
          )
      - record: region:headroom_answers:rate5m
        expr: sum by (job, region) (region_result:headroom_answers:rate5m)
      - record: region:headroom_answers:baseline1h
        expr: avg_over_time(region:headroom_answers:rate5m[1h] offset 10m)
      - record: region:headroom_denied:ratio_rate5m
        expr: |
          sum by (job, region) (region_result:headroom_answers:rate5m{result="denied"})
          / (region:headroom_answers:rate5m > 0)
      - record: limit:headroom_quota_exhausted:ratio_rate5m
        expr: |
          sum by (job, limit) (rate(headroom_quota_exhausted_total[5m]))
          / (sum by (job, limit) (rate(headroom_decisions_total[5m])) > 0)
      - record: limit:headroom_quota_exhausted_keys:ratio
        expr: sum by (job, limit) (headroom_quota_exhausted_keys) / (sum by (job, limit) (headroom_quota_keys) > 0)
      - record: shard:headroom_shard_decisions:rate5m
        expr: |
          sum by (job, region, instance, shard) (
            rate(headroom_shard_decisions_total[5m]) * on (job, instance) group_left (region) headroom_node_info
          )
      # A worker's part of its region's load over its part of the 4096 partitions. 1 is even, whatever the weights.
      - record: shard:headroom_shard_imbalance:ratio
        expr: |
          shard:headroom_shard_decisions:rate5m
          / on (job, instance, shard) group_left () (headroom_shard_partitions / 4096 > 0)
          / on (job, region) group_left () (region:headroom_answers:rate5m > 0)

      - alert: HeadroomHighDenialRatio
        expr: region:headroom_denied:ratio_rate5m > 0.1 and region:headroom_answers:rate5m > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests in {{ $labels.region }} are denied."
          runbook: docs/operate/troubleshooting.md#many-requests-are-denied
      - alert: HeadroomQuotaExhaustion
        expr: |
          limit:headroom_quota_exhausted:ratio_rate5m > 0.25
          or (limit:headroom_quota_exhausted:ratio_rate5m > 0 and limit:headroom_quota_exhausted_keys:ratio >= 0.1)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Keys have used up the quota {{ $labels.limit }}; it denies {{ $value | humanizePercentage }} of its requests."
          runbook: docs/operate/troubleshooting.md#many-requests-are-denied
      - alert: HeadroomShardImbalance
        expr: shard:headroom_shard_imbalance:ratio > 1.5 and shard:headroom_shard_decisions:rate5m > 1000
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Worker {{ $labels.shard }} of {{ $labels.instance }} has {{ printf "%.1f" $value }} times its share of the load.'
          runbook: docs/operate/troubleshooting.md#load-is-high-or-uneven
      - alert: HeadroomTrafficSpike
        expr: |
          region:headroom_answers:rate5m / (region:headroom_answers:baseline1h > 1) > 3
          and region:headroom_answers:rate5m > 10
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Traffic in {{ $labels.region }} is over three times that of the last hour."
          runbook: docs/operate/troubleshooting.md#load-is-high-or-uneven
      - alert: HeadroomTrafficDrop
        expr: region:headroom_answers:rate5m / (region:headroom_answers:baseline1h > 10) < 0.25
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Traffic in {{ $labels.region }} is under a quarter of that of the last hour."
          runbook: docs/operate/troubleshooting.md#nothing-is-limited

  - name: headroom-cluster
    rules:
      - alert: HeadroomDegradedAnswers
        expr: |
          sum by (job, region) (
            rate(headroom_degraded_decisions_total[2m]) * on (job, instance) group_left (region) headroom_node_info
          )
          / sum by (job, region) (
            rate(headroom_answers_total[2m]) * on (job, instance) group_left (region) headroom_node_info
          ) > 0.01
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the answers in {{ $labels.region }} are made without the counter's owner."
          runbook: docs/operate/troubleshooting.md#answers-are-degraded
      - alert: HeadroomRegionSilent
        expr: |
          max by (job, region, peer_region) (
            headroom_region_live_nodes * on (job, instance) group_left (region) headroom_node_info
          ) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.region }} hears no node of {{ $labels.peer_region }}."
          runbook: docs/operate/troubleshooting.md#a-region-is-silent
      - alert: HeadroomLinkDown
        expr: |
          max by (job, region, peer_region) (
            headroom_link_down * on (job, instance) group_left (region) headroom_node_info
          ) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The link between {{ $labels.region }} and {{ $labels.peer_region }} is down. A third region carries its packets."
          runbook: docs/operate/runbook/regions.md#a-link-is-down
      - alert: HeadroomGlobalLimitsStale
        expr: |
          max by (job, region, peer_region) (
            headroom_global_staleness_seconds * on (job, instance) group_left (region) headroom_node_info
          ) > 10
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.region }} gets no reports about global limits from {{ $labels.peer_region }}."
          runbook: docs/operate/troubleshooting.md#a-region-is-silent
      - alert: HeadroomUrgentReportsLate
        expr: |
          max by (job, region, peer_region) (
            (
              headroom_loose_report_age_seconds{class="urgent"}
              and on (job, instance, peer_region) headroom_global_staleness_seconds{cap="loose"} < 10
            ) * on (job, instance) group_left (region) headroom_node_info
          ) > 2
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.peer_region }} learns too late which loose caps are spent in {{ $labels.region }}."
          runbook: docs/operate/runbook/regions.md#reports-are-late
      - alert: HeadroomNoMajority
        expr: headroom_has_majority == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is not part of a majority of its region."
          runbook: docs/operate/troubleshooting.md#a-node-has-no-majority
      - alert: HeadroomNodesDisagree
        expr: max by (job, about) (headroom_disagreeing_nodes) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Nodes have different files; they disagree about: {{ $labels.about }}."
          runbook: docs/operate/runbook/regions.md#nodes-disagree
      # The kinds that are left out have alerts of their own, or are part of a planned stop.
      - alert: HeadroomProblem
        expr: |
          max by (job, region, kind) (
            (
              headroom_problems{
                kind!~"stopping|no_majority|store_failing|overloaded|member_down|region_unreachable|link_down",
                kind!~"limits_refused|files_refused|memory_short|copies_missing|certificate_expiring|clock_wrong"
              }
              unless on (job, instance, kind) (
                headroom_problems{kind="nodes_disagree"} and on (job, instance) headroom_disagreeing_nodes > 0
              )
            ) * on (job, instance) group_left (region) headroom_node_info
          ) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Nodes of {{ $labels.region }} report {{ $labels.kind }}. Run headroom status there."
          runbook: docs/operate/troubleshooting.md#a-node-reports-a-problem
      - alert: HeadroomNodeDead
        expr: max by (job) (headroom_members{state="dead"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Dead nodes: {{ $value }}."
          runbook: docs/operate/troubleshooting.md#a-node-is-down
      # The targets that have ever answered as a node. The rule renews itself for as long as the target is configured.
      - record: instance:headroom_node:seen
        expr: |
          group by (job, instance) (headroom_node_info)
          or (group by (job, instance) (last_over_time(instance:headroom_node:seen[1d])) and on (job, instance) up)
      # A target that has never answered can be recognized only by the name of its job.
      - alert: HeadroomScrapeFailing
        expr: up == 0 and on (job, instance) (instance:headroom_node:seen or up{job=~".*headroom.*"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer at /metrics."
          runbook: docs/operate/troubleshooting.md#a-node-is-down

  - name: headroom-node
    rules:
      - alert: HeadroomPoolNearFull
        expr: headroom_pool_used_ratio > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The pool {{ $labels.pool }} of {{ $labels.instance }} is {{ $value | humanizePercentage }} full."
          runbook: docs/operate/troubleshooting.md#memory-is-nearly-full
      - alert: HeadroomCopiesMissing
        expr: headroom_copies_missing > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no room for the standby copies of {{ $value }} partitions."
          runbook: docs/operate/runbook/memory.md#get-missing-copies-back
      - alert: HeadroomDormantCountersDropped
        expr: increase(headroom_dormant_dropped_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} drops the counters of removed limits; a rollback will not find them."
          runbook: docs/operate/runbook/rollback.md#when-dormant-counters-are-lost
      - alert: HeadroomCountersLeftOut
        expr: increase(headroom_left_out_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no room for the counters of other nodes."
          runbook: docs/operate/troubleshooting.md#memory-is-nearly-full
      - alert: HeadroomOverloaded
        expr: >-
          rate(headroom_overload_refusals_total[2m]) > 0
          or max without (kind) (headroom_problems{kind="overloaded"}) > 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is overloaded, and refuses or delays requests."
          runbook: docs/operate/runbook/overload.md#a-node-is-overloaded
      - alert: HeadroomRequestsFailing
        expr: rate(headroom_errors_total{code=~"UNAVAILABLE|RESOURCE_EXHAUSTED|INTERNAL"}[2m]) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} answers requests with {{ $labels.code }}."
          runbook: docs/operate/troubleshooting.md#requests-or-connections-fail
      - alert: HeadroomConnectionsRefused
        expr: rate(headroom_connections_refused_total[2m]) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses connections to {{ $labels.listener }}."
          runbook: docs/operate/troubleshooting.md#requests-or-connections-fail
      - alert: HeadroomStoreFailing
        expr: rate(headroom_store_failures_total[2m]) > 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot write to its disk."
          runbook: docs/operate/troubleshooting.md#the-disk-is-full
      - alert: HeadroomStoreStalled
        expr: headroom_store_stall_seconds > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} waits for a write to its disk that does not finish."
          runbook: docs/operate/troubleshooting.md#the-disk-hangs
      - alert: HeadroomAuditEntriesLost
        expr: increase(headroom_audit_entries_total{result="lost"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has lost entries of its decision log."
          runbook: docs/operate/troubleshooting.md#the-disk-is-full
      - alert: HeadroomReloadFailed
        expr: headroom_limits_last_reload_successful == 0 or headroom_files_last_reload_successful == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has refused a changed file, and runs on the old one."
          runbook: docs/operate/runbook/limits.md#when-a-node-refuses-the-file
      - alert: HeadroomLimitsOverruled
        expr: max by (job) (headroom_limits_overruled) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Limits of the file that a put or a delete overrules: {{ $value }}."
          runbook: docs/operate/runbook/limits.md#change-a-limit-at-run-time
      - alert: HeadroomCertificateExpiring
        expr: headroom_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The certificate for {{ $labels.listener }} on {{ $labels.instance }} expires within 14 days."
          runbook: docs/operate/runbook/secrets.md#renew-a-certificate
      - alert: HeadroomClockWrong
        expr: headroom_clock_off_seconds > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} is {{ $value | humanizeDuration }} off its region's."
          runbook: docs/operate/troubleshooting.md#a-clock-is-wrong
      - alert: HeadroomRegionClockWrong
        expr: max by (job, clock_region) (headroom_region_clock_off_seconds) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The clocks of {{ $labels.clock_region }} are {{ $value | humanizeDuration }} off a region's time."
          runbook: docs/operate/runbook/regions.md#the-clocks-of-a-region-are-wrong
      - alert: HeadroomBreakerOpen
        expr: |
          max by (job, region, signal) (
            (1 - headroom_signal_state{state="closed"}) * on (job, instance) group_left (region) headroom_node_info
          ) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The breaker {{ $labels.signal }} in {{ $labels.region }} has not closed for five minutes."
          runbook: docs/operate/troubleshooting.md#many-requests-are-denied
