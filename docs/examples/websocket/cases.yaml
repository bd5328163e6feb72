limits: limits.yaml
tests:
  - name: three connections at a time
    steps:
      - {label: first, attributes: &connect {event: connect, user: ann}}
      - {attributes: *connect, times: 3, expect: {allowed: 2, denied: 1}}
      - {release: first, expect: {released: true}}
      - {attributes: *connect, expect: {allowed: true}}

  - name: only a renewed connection keeps its slot
    steps:
      - {label: alive, attributes: &ann {event: connect, user: ann}}
      - {label: lost, attributes: *ann, times: 2}
      - {at: 20s, renew: alive, expect: {renewed: true}}
      - {at: 40s, renew: lost, expect: {renewed: false}}
      - {attributes: *ann, times: 3, expect: {allowed: 2}}

  - name: a flood mutes one user in one channel
    steps:
      - {attributes: &flood {event: message, user: ann, channel: lobby}, times: 30, expect: {allowed: 10}}
      - {at: 1m, attributes: *flood, expect: {reason: block, retry_after_ms: 240000}}
      - {attributes: {event: message, user: ann, channel: help}, expect: {allowed: true}}
      - {attributes: {event: message, user: bob, channel: lobby}, expect: {allowed: true}}
      - {at: 5m, attributes: *flood, expect: {allowed: true}}

  - name: a message costs its size times its audience
    steps:
      - attributes: &big {event: message, user: ann, channel: news, bytes: 2000, subscribers: 3000}
        expect: {allowed: true, limits: {fan-out: {remaining: 4000000}}}
      - {attributes: *big, expect: {decided_by: fan-out, retry_after_ms: 200}}
