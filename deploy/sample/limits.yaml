# After a change: systemctl reload headroomd. All fields: docs/reference/limits-file.md.
limits:
  - name: per-key
    key: [api_key]
    algorithm: token_bucket
    rate: 100/m
    scope: global
    cap: loose
    on_partition: observed
