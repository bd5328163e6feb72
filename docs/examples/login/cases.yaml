limits: limits.yaml
tests:
  - name: five wrong passwords bring a captcha, however the address is spelled
    steps:
      - {op: report, attributes: {path: /login, email: ann@example.com}, status: 401, times: 4}
      - {attributes: &ann {path: /login, ip: 192.0.2.1, email: ann@example.com}, expect: {allowed: true}}
      - {op: report, attributes: {path: /login, email: " Ann@Example.COM"}, status: 401}
      - {attributes: *ann, expect: {allowed: false, decided_by: per-account, reason: challenge}}
      - {attributes: {path: /login, ip: 192.0.2.1, email: bob@example.com}, expect: {allowed: true}}
      - {op: reset, attributes: *ann, limits: [per-account], expect: {reset: true}}
      - {attributes: *ann, expect: {allowed: true, reason: null}}

  - name: successful logins are no strikes
    steps:
      - {op: report, attributes: &ann2 {path: /login, ip: 192.0.2.1, email: ann@example.com}, status: 200, times: 100}
      - {attributes: *ann2, expect: {allowed: true, limits: {per-address: {limit: 20}}}}

  - name: an address that keeps failing gets half, and then nothing for an hour
    steps:
      - {op: report, attributes: &bot {path: /login, ip: 192.0.2.66}, status: 401, times: 10}
      - {attributes: *bot, expect: {allowed: true, limits: {per-address: {limit: 10}}}}
      - {op: report, attributes: *bot, status: 401, times: 20}
      - {at: 15m, attributes: *bot, expect: {reason: block, retry_after_ms: 2700000}}
      - {at: 1h, attributes: *bot, expect: {allowed: true, limits: {per-address: {limit: 20}}}}

  - name: a new IPv6 address in the same network is the same client
    steps:
      - {attributes: {path: /login, ip: "2001:db8:1:2::1"}, times: 20, expect: {allowed: 20}}
      - {attributes: {path: /login, ip: "2001:DB8:1:2:ffff::9"}, expect: {decided_by: per-address}}
      - {attributes: {path: /login, ip: "2001:db8:1:3::1"}, expect: {allowed: true}}

  - name: the office shares one address, and banned networks get nothing
    steps:
      - {attributes: {path: /login, ip: 198.51.100.7}, times: 100, expect: {denied: 0}}
      - {attributes: {path: /, ip: "203.0.113.9:4711"}, expect: {decided_by: banned, reason: rule}}
      - {op: lists.add, name: banned, values: [192.0.2.0/28], ttl: 10m}
      - {at: 9m, attributes: {path: /, ip: 192.0.2.5}, expect: {allowed: false}}
      - {at: 10m, attributes: {path: /, ip: 192.0.2.5}, expect: {allowed: true}}
