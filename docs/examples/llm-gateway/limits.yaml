# An LLM gateway. One check takes a request, the prompt's tokens and a slot, or nothing.
# When the answer is complete, release the lease and charge its tokens.
limits:
  - {name: requests, key: api_key, rate: 60/minute, cost: 1}

  - name: tokens
    key: api_key
    rate: 10k/minute
    cost: &weighted
      - {when: {tool: images}, cost: 2000}
      - {cost: {from: tokens}}

  - {name: daily, key: org, quota: 100k/day, cost: *weighted, warn_at: 90%}

  - {name: streams, key: api_key, slots: 2, ttl: 60s, cost: 1}
