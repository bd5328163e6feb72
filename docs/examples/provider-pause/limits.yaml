# Every worker checks before it calls a provider. One that gets a 429 with "Retry-After: 30" pauses them all:
#
#   headroom lists add paused mail --ttl 30s
#
# A second 429 sets the same entry again, so the pauses of many workers do not add up.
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
