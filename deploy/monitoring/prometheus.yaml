# A Prometheus configuration to start from. Give each Headroom cluster a job of its own, with `listen.http` of every
# node as a target. Nodes tell their region themselves.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yaml]

scrape_configs:
  - job_name: headroom
    # For nodes from `headroom init`, copy the profile `read` to /etc/prometheus/headroom, and add:
    # scheme: https
    # tls_config: {ca_file: /etc/prometheus/headroom/ca.pem}
    # authorization: {credentials_file: /etc/prometheus/headroom/token}
    static_configs:
      - targets: ["127.0.0.1:7402"]
