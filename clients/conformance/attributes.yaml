# For paths.json, addresses.json, sources.json and random.json. A counter is charged only by the right value.
limits:
  - {name: ip, key: ip, rate: 1/d, burst: 100000}
  - {name: method, key: method, rate: 1/d, burst: 100000}
  - {name: path, key: path, rate: 1/d, burst: 100000}
  - {name: host, key: host, rate: 1/d, burst: 100000}
  - {name: api_key, key: api_key, rate: 1/d, burst: 100000}
  - {name: user, key: user, rate: 1/d, burst: 100000}
