# Each customer's numbers are in your database, and come with the request.
limits:
  - name: requests
    key: api_key
    rate: 60/m # for a request without `rpm`
    burst: 10 # a sixth of the rate, whatever that is
    amount: {from: rpm, max: 10k}
  - name: monthly
    key: api_key
    when: {route: reports}
    quota: 0/month # only for customers who have bought some
    scope: global
    cap: loose
    on_partition: observed
    amount: {from: reports}
