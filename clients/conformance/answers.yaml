# For answers.json. A scenario's host chooses its limits, since a gRPC call cannot choose its path.
attributes:
  customer: {of: path, match: "/customers/{}/*"}
  order: {of: path, match: "/orders/{}/*", type: integer}
rules:
  - {name: closed, when: {host: closed}, action: deny}
  - {name: private, when: {host: paths, path: "/private/*"}, action: deny}
  - {name: open, when: {host: paths, path: [/health, "/public/*"]}, action: allow}
  - {name: counted, when: {host: required}, action: require_limit}
limits:
  - {name: burst, key: api_key, when: {host: two}, rate: 5/d, burst: 10}
  - {name: two, key: api_key, when: {host: two}, algorithm: sliding_log, rate: 2/h}
  - {name: watched, key: api_key, when: {host: two}, rate: 1/d, mode: shadow}
  - {name: bucket, key: api_key, when: {host: hidden}, rate: 24/d}
  - {name: backend, key: api_key, when: {host: hidden}, rate: 1/d, burst: 3, hidden: true}
  - {name: tenant, key: api_key, when: {host: shared}, rate: 1/d, borrow_from: pool}
  - {name: pool, key: api_key, when: {host: shared}, rate: 24/d, burst: 4, hidden: true}
  - {name: credits, key: api_key, when: {host: credits}, quota: 1/lifetime}
  - {name: never, key: api_key, when: {host: never}, rate: 0/s}
  - {name: priced, key: api_key, when: {host: priced}, rate: 9/d, cost: {from: api_key}}
  - {name: files, key: api_key, when: {host: paths, path: "/files/*"}, rate: 0/s}
  - {name: others, key: api_key, when: {host: paths, path: "*health"}, rate: 1/d}
  - {name: smooth, key: api_key, when: {host: smooth}, algorithm: leaky_bucket, rate: 5/s, burst: 5}
  - {name: slow, key: api_key, when: {host: slow}, algorithm: leaky_bucket, rate: 1/h, burst: 5}
  - {name: slot, key: api_key, when: {host: slot}, slots: 1, ttl: 1h}
  - {name: guess, key: api_key, when: {host: guess, path: /guess}, rate: 100/s,
     penalty: {within: 1h, on_status: [401], steps: [{after: 2, do: block, for: 1h}]}}
  - {name: login, key: api_key, when: {host: login}, rate: 100/s,
     penalty: {within: 1h, on_status: [401], steps: [{after: 2, do: block, for: 1h}]}}
  - {name: crash, key: api_key, when: {host: crash}, rate: 100/s,
     penalty: {within: 1h, on_status: [500], steps: [{after: 1, do: block, for: 1h}]}}
  - {name: strict, key: api_key, when: {host: strict}, rate: 1/d,
     penalty: {within: 1h, steps: [{after: 1, do: block, for: 2h}]}}
  - {name: monthly, key: api_key, when: {host: full}, quota: 100/year}
  - {name: m0, key: api_key, when: {host: many}, rate: 20/d}
  - {name: m1, key: api_key, when: {host: many}, rate: 20/d}
  - {name: m2, key: api_key, when: {host: many}, rate: 19/d}
  - {name: m3, key: api_key, when: {host: many}, rate: 19/d}
  - {name: m4, key: api_key, when: {host: many}, rate: 18/d}
  - {name: m5, key: api_key, when: {host: many}, rate: 18/d}
  - {name: m6, key: api_key, when: {host: many}, rate: 17/d}
  - {name: m7, key: api_key, when: {host: many}, rate: 17/d}
  - {name: m8, key: api_key, when: {host: many}, rate: 16/d}
  - {name: m9, key: api_key, when: {host: many}, rate: 16/d}
  - {name: full-path, key: api_key, when: {host: mounted, path: /api/login}, rate: 2/d}
  - {name: routed-path, key: api_key, when: {host: mounted, path: /reset}, rate: 2/d}
  - {name: either-path, key: api_key, when: {host: mounted, path: [/api/both, /both]}, rate: 2/d}
  - {name: reads, key: api_key, when: {host: reads, method: GET}, rate: 2/d}
  - {name: session, key: session, when: {host: cookies, path: /cart}, rate: 1000/d}
  - {name: users, key: user, when: {host: users}, rate: 2/d}
  - {name: units, key: api_key, when: {host: routes}, rate: 1/d, burst: 10}
  - {name: requests, key: api_key, when: {host: routes}, rate: 1/d, burst: 20, cost: 1}
  - {name: accounts, key: account, when: {host: routes}, rate: 1/d, burst: 30}
  - {name: keys, key: api_key, when: {host: layers}, rate: 1/d, burst: 100}
  - {name: teams, key: account, when: {host: layers}, rate: 1/d, burst: 100}
  - {name: jobs, key: api_key, when: {host: layers}, slots: 100, ttl: 1h}
  - {name: tokens, key: api_key, when: {host: tokens}, rate: 1/d, burst: 1000, cost: {from: tokens, default: 0}}
  - {name: prompts, key: api_key, when: {host: tokens}, rate: 1/d, burst: 100}
  - {name: base, key: api_key, when: {host: required}, rate: 1/d, burst: 100}
  - {name: trial, key: account, when: {host: required}, rate: 1/d, mode: shadow}
  - {name: billed, key: api_key, when: {host: billed}, quota: 20/year, mode: shadow}
  - {name: wide, key: api_key, when: {host: exports}, slots: 40, ttl: 1h}
  - {name: narrow, key: api_key, when: {host: exports}, slots: 5, ttl: 1h}
  - {name: yearly, key: api_key, when: {host: denied}, quota: 100/year}
  - {name: scarce, key: account, when: {host: denied}, rate: 1/d, burst: 2}
  - {name: unless-failed, key: api_key, when: {host: outcomes}, quota: 100/year, refund_on: [5xx, timeout]}
  - {name: unless-good, key: api_key, when: {host: outcomes}, quota: 100/year, refund_on: [2xx]}
  - {name: unless-refused, key: account, when: {host: outcomes}, quota: 100/year, refund_on: [4xx]}
  - {name: unless-good-priced, key: api_key, when: {host: outcomes}, quota: 100/year, cost: 3, refund_on: [2xx]}
  - {name: running, key: api_key, when: {host: outcomes}, slots: 100, ttl: 1h}
  - {name: strikes, key: api_key, when: {host: struck}, quota: 100/year, refund_on: [101, 2xx, 401],
     penalty: {within: 1h, on_status: [401], steps: [{after: 2, do: block, for: 1h}]}}
  - {name: queue, key: api_key, when: {host: queue}, algorithm: leaky_bucket, rate: 1/s, burst: 200}
  - {name: customers, key: [api_key, customer], when: {host: keyed}, rate: 1/d, overrides: [{when: {customer: cus_AbC}, rate: 2/d}]}
  - {name: orders, key: [api_key, order], when: {host: keyed}, rate: 2/d}
