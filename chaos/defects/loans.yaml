# Tenants that borrow from a backend, which requests without a tenant turn hot; and a third counter, so that a coordinator
# may own neither.
limits:
  - {name: key, key: [api_key], rate: 200/s}
  - {name: tenant, key: [tenant], rate: 10/s, borrow_from: backend}
  - {name: backend, rate: 300/s}
