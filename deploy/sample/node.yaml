# One node on its own, for a trial. It has no TLS and no tokens, so it listens on loopback only.
# `headroom init` writes the files of a secure cluster. All keys: docs/reference/node-file.md.
node:
  name: local-1
  region: local
  data: /var/lib/headroom
listen:
  rpc: 127.0.0.1:7400  # the command and the client libraries
  http: 127.0.0.1:7402 # the dashboard, /metrics and health checks
  api: 127.0.0.1:7403  # the JSON API, and forward auth for gateways
limits: limits.yaml
