name: all
about: every key
cluster: {regions: [eu, us], nodes: 3, delay: 20ms}
cap: {rate: 100/s, burst: 50, reserve: 12.5%}
ledger: reserved
load: 70/s
lasts: 20s
faults:
  - {at: 2s, for: 3s, deaf: us}
  - {at: 1s, loss: 20%}
  - {at: 4s, for: 9s, clock: {node: us-3, steady: -5s, wall: 1h, drift: 200ppm}}
  - {at: 5s, for: 500ms, every: 2s, until: 9s, kill: eu}
  - {at: 6s, slow: {node: us, sync: 100ms}}
  - {at: 7s, for: 5s, starve: eu}
expect: {reserve: 90%, answers: 99.9%, heals: 10s}
