# What the policy language is for, one test for each need.
limits: limits.yaml
tests:
  - name: requests, tokens and slots in one check, all or nothing
    steps:
      - attributes: &call {llm: a, tokens: 500}
        expect: {limits: {llm-requests: {remaining: 59}, llm-tokens: {remaining: 9500}, llm-slots: {remaining: 1}}}
      - attributes: {llm: a, tokens: 9501}
        expect: {decided_by: llm-tokens, limits: {llm-requests: {remaining: 59}, llm-slots: {remaining: 1}}}
      - {attributes: *call}
      - attributes: *call
        expect: {decided_by: llm-slots, limits: {llm-requests: {remaining: 58}, llm-tokens: {remaining: 9000}}}

  - name: cost by route, batch size and complexity
    steps:
      - {attributes: {api_key: k, route: reports.x}, expect: {limits: {weighted: {remaining: 90}}}}
      - {attributes: {api_key: k, route: batch, items: 50}, expect: {limits: {weighted: {remaining: 82}}}}
      - {attributes: {api_key: k, route: graphql, fields: 6, depth: 5}, expect: {limits: {weighted: {remaining: 52}}}}
      - {attributes: {api_key: k, route: graphql, fields: 6}, expect: {limits: {weighted: {remaining: 46}}}}
      - {attributes: {api_key: k}, cost: 2, expect: {limits: {weighted: {remaining: 44}}}}

  - name: a cost that is known afterwards
    steps:
      - {attributes: {team: t}, cost: 900, expect: {allowed: true}}
      - {op: charge, attributes: {team: t}, cost: 300, expect: {charged: true}}
      - {attributes: {team: t}, expect: {allowed: false}}
      - {attributes: {team: t}, cost: 0, expect: {allowed: false}}

  - name: a charge with an id is booked once
    steps:
      - {op: charge, attributes: {team: t}, cost: 300, id: x, times: 3}
      - {attributes: {team: t}, id: x, times: 2}
      - {attributes: {team: t}, peek: true, cost: 0, expect: {limits: {daily: {remaining: 699}}}}

  - name: a refund for the last window frees nothing in this one
    steps:
      - {at: 59s, attributes: {user: u}, times: 3, expect: {allowed: 3}}
      - {at: 61s, attributes: {user: u}, times: 3, expect: {allowed: 3}}
      - {op: refund, attributes: {user: u}, cost: 3, age_ms: 2000, limits: [window], expect: {refunded: false}}
      - {attributes: {user: u}, expect: {decided_by: window}}

  - name: a reset leaves shared counters and other keys alone
    steps:
      - {attributes: {user: u}, times: 3}
      - {attributes: {user: v}, times: 3}
      - {op: reset, attributes: {user: u}, limits: [window], expect: {reset: true}}
      - {attributes: {user: u}, expect: {limits: {window: {remaining: 2}, shared: {remaining: 93}}}}
      - {attributes: {user: v}, expect: {allowed: false}}

  - name: one client under many spellings
    steps:
      - {attributes: {ip: "2001:db8::1"}}
      - {attributes: {ip: "2001:DB8:0::2"}, expect: {limits: {per-ip: {remaining: 0}}}}
      - {attributes: {ip: 192.0.2.1}}
      - {attributes: {ip: "192.0.2.1:5001"}, expect: {limits: {per-ip: {remaining: 0}, office: {remaining: 98}}}}

  - name: an upgrade in mid-month keeps what was spent
    start: 2024-01-16T00:00:00Z
    steps:
      - {attributes: {org: o, plan: free}, times: 101, expect: {allowed: 100}}
      - {attributes: {org: o, plan: pro}, expect: {limits: {monthly: {limit: 1000, remaining: 899}}}}

  - name: allow lists, and deny by default
    steps:
      - {attributes: {route: payments.create}, expect: {allowed: false, decided_by: critical, reason: rule}}
      - {attributes: {route: payments.create, trial: t}, expect: {decided_by: critical}}
      - {attributes: {route: payments.create, api_key: k1}, expect: {allowed: true, decided_by: null}}
      - {attributes: {api_key: k7}, cost: 1000, expect: {allowed: true, decided_by: partners, limits: {weighted: untouched}}}

  - name: warning, denial, lower limit, challenge, block
    steps:
      - {attributes: &c {client: c}, cost: 7, expect: {allowed: true, warning: false}}
      - {attributes: *c, expect: {allowed: true, warning: true}}
      - {attributes: *c, cost: 3, times: 4, expect: {denied: 4}}
      - {attributes: *c, cost: 3, expect: {reason: null, limits: {ladder: {limit: 10}}}}
      - {attributes: *c, expect: {allowed: false, reason: null, limits: {ladder: {limit: 5}}}}
      - {op: report, attributes: *c, status: 403, times: 3}
      - {attributes: *c, expect: {reason: null}}
      - {attributes: *c, expect: {reason: challenge}}
      - {attributes: *c, times: 9}
      - {at: 1m, attributes: *c, expect: {decided_by: ladder, reason: block, retry_after_ms: 3540000}}
      - {at: 1h, attributes: *c, expect: {allowed: true}}

  - name: writes stop under errors, and resume after recovery
    steps:
      - {op: report, attributes: &write {route: payments.create, method: POST, api_key: k}, status: 500, times: 20}
      - {attributes: *write, expect: {decided_by: read-only}}
      - {attributes: {route: payments.create, method: POST, api_key: k, signal.payments: closed}, expect: {allowed: false}}
      - {attributes: {route: payments.list, method: GET, api_key: k}, expect: {allowed: true}}
      - {at: 30s, op: report, attributes: *write, status: 200}
      - {attributes: *write, expect: {allowed: true}}

  - name: tighter limits under load
    steps:
      - {op: signals.set, name: cpu, value: 80.5}
      - {attributes: {api_key: k}, times: 100, expect: {allowed: 50}}

  - name: 100 first tries allow 13 retries
    steps:
      - {attributes: {service: s}, times: 100, expect: {allowed: 100}}
      - {attributes: {service: s, retry: 1}, times: 100, expect: {allowed: 13}}

  - name: spent on 20 January with day 15, denied until 15 February
    start: 2024-01-20T00:00:00Z
    steps:
      - {attributes: &org {org: o, billing_day: 15}, cost: 100, expect: {allowed: true}}
      - {at: 2024-02-01T00:00:00Z, attributes: *org, expect: {allowed: false, retry_after_ms: 1209600000}}
      - {at: 2024-02-15T00:00:00Z, attributes: *org, cost: 100, expect: {allowed: true}}

  - name: a connection is not renewed past max_hold
    steps:
      - {label: socket, attributes: {socket: s}}
      - {at: 50m, renew: socket, expect: {renewed: true}}
      - {at: 100m, renew: socket, expect: {renewed: true}}
      - {at: 121m, renew: socket, expect: {renewed: false}}

  - name: a key outside the canary is only shadowed
    steps:
      - {attributes: {trial: t}}
      - {attributes: {trial: t}, expect: {allowed: true, limits: {nobody: {allowed: false, mode: shadow}}}}

  - name: whoever keeps knocking stays denied
    steps:
      - {attributes: {knocker: k}, times: 2}
      - {at: 50s, attributes: {knocker: k}, times: 2, expect: {denied: 2}}
      - {at: 70s, attributes: {knocker: k}, expect: {allowed: false}}

  - name: a file as people type it
    steps:
      - {attributes: {userId: 7, org: null}, times: 101, expect: {allowed: 100}}
