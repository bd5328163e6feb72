faults:
  - {at: 1s, for: 5s, cut: eu us}
  - {at: 2s, for: 5s, cut-one-way: [us, ap]}
  - {at: 3s, for: 5s, step-wall: us -32d}
expect: {masked: true}
