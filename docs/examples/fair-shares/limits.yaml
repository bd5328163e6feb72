# A backend takes 100 requests a second. Each tenant is sure of 25, and may use what the others leave idle.
limits:
  - name: tenant
    key: [tenant]
    rate: 25/s
    borrow_from: backend
  - name: backend
    rate: 100/s
    hidden: true
