# Denials with short waits, which clients may remember, and denials that count, which they may not.
limits:
  - {name: key-rps, key: api_key, when: {route: {not: auth.login}}, rate: 10/s, burst: 2}
  - {name: logins, key: api_key, when: {route: auth.login}, rate: 1/s, burst: 2, count_denied: true}
