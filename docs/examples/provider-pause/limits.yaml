# Every worker checks before it calls a provider. One that gets a 429 with "Retry-After: 30" pauses them all:
#
#   headroom lists add paused mail --ttl 30s
#
# A second 429 sets the same entry again, so the pauses of many workers do not add up: the last one holds, even if it
# ends sooner. A rule's denial names no wait (retry_after_ms is -1), so a worker that sees "provider-paused" in
# decided_by keeps its job and checks again a second later.
lists:
  paused: {values: []}
rules:
  - name: provider-paused
    when: {provider: {in: paused}}
    action: deny
limits:
  - name: provider
    key: [provider]
    rate: 10/s
