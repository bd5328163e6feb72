# Lifetime quotas, and weeks from an anchor day. A run of the mixed workload sees a Thursday begin.
limits:
  - {name: credits, key: customer, when: {plan: prepaid}, quota: 0/lifetime, amount: {from: bought}}
  - {name: trial, key: customer, when: {plan: [trial, prepaid]}, quota: 150/lifetime, durability: periodic,
     overrides: [{when: {customer: k1}, quota: 400/lifetime}]}
  - {name: guarded, key: customer, when: {plan: guarded}, quota: 60/lifetime, on_unavailable: deny}
  - {name: anywhere, key: customer, when: {plan: roaming}, quota: 100/lifetime, scope: global, cap: loose}
  - {name: thursdays, key: customer, when: {plan: weekly}, quota: 40/week, anchor_day: thursday, keep_previous: true}
  - {name: fridays, key: customer, when: {plan: team}, quota: 60/week, anchor_day: friday, scope: global, cap: loose}
