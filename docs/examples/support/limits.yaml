# Plans come from the file. Support gives single customers other numbers at run time, without touching it:
#   headroom override set monthly 5000 customer=acme --ttl 7d --note "Acme, ticket 4711"
#   headroom override import overrides.jsonl
limits:
  - name: monthly
    key: customer
    quota: 3/month
    scope: global
    cap: loose
    overrides:
      - {when: {plan: pro}, quota: 1000/month}
  - name: per-second
    key: customer
    rate: 10/s
    burst: 20
