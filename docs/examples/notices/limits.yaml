# Customers hear of their quota at 80 % and when it is spent. notify.py posts these notices to a webhook.
limits:
  - {name: monthly, key: [org], quota: 1000/month, warn_at: [80%, 100%]}
