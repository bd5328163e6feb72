# For defects that take for stored what is not (chaos/scripts/defects.sh). Each counter is spent in one go, and refilled in ten
# seconds: what a crash makes a node forget is asked for again before it would have been there again.
limits:
  - name: key-rps
    key: [api_key]
    algorithm: token_bucket
    rate: 1/s
    burst: 10
    durability: reserved
