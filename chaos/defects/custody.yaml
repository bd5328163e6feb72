# Quotas that outlast a run, with one counter for each request.
limits:
  - {name: reserved, key: customer, when: {plan: reserved}, quota: 100/month, durability: reserved}
  - {name: periodic, key: customer, when: {plan: periodic}, quota: 20/month, durability: periodic}
