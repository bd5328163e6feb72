%TAG !a! x
%TAG !b! y
---
limits:
  - {name: a, rate: 1/s, when: {blocked: True, tier: [1.0, 0x1f]}}
