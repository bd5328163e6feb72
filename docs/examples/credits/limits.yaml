limits:
  # Prepaid credits. `bought` is the total of all that the customer has ever paid for; an override may set it instead.
  - name: credits
    key: [customer]
    quota: 0/lifetime
    amount: {from: bought}
    scope: global
    cap: loose
    on_partition: observed

  # Exports for each week, which begins on the weekday on which the customer signed up.
  - name: exports
    key: [customer]
    when: {route: export}
    quota: 3/week
    anchor_day: {from: signed_up_on, default: sunday}
    cost: 1
