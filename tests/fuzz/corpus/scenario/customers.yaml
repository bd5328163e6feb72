customers: {count: 500, rate: 6/h, burst: 3, cap: strict}
expect: {wrongly_admitted: 5%, wrongly_denied: 0%}
