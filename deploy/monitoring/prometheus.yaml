# A Prometheus configuration to start from. Give each Headroom cluster a job of its own, with `listen.http` of every
# node as a target. Nodes tell their region themselves.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yaml]

scrape_configs:
  - job_name: headroom
    static_configs:
      - targets: ["127.0.0.1:7402"]
