# The image's default: one node on its own. Mount a folder with your limits.yaml at /etc/headroom/limits.
node:
  name: ${NODE_NAME:-headroom}
  region: ${REGION:-local}
  data: /var/lib/headroom
  workers: ${WORKERS:-1}
  watch: true
listen: {rpc: "0.0.0.0:7400", http: "0.0.0.0:7402", api: "0.0.0.0:7403"}
limits: limits/limits.yaml
