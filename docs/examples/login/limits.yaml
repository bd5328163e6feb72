# Login protection. Check before the password is verified, and report the status afterwards.
# On reason "challenge", show a captcha, and call reset for per-account once it is solved.
attributes:
  ip: {type: ip, v6_prefix: 64}           # one IPv6 customer has a whole /64
  email: {fold_case: true, trim: true}

lists:
  office: {values: [198.51.100.0/24]}
  banned: {file: banned.txt}

rules:
  - {name: banned, when: {ip: {in: banned}}, action: deny}

limits:
  - name: per-address
    description: One address that tries many accounts.
    key: ip
    when: {path: /login, ip: {not: {in: office}}}
    rate: 20/minute
    jitter: 20%
    penalty:
      within: 10m
      on_status: [401]
      steps:
        - {after: 10, do: reduce, to: 50%, for: 10m}
        - {after: 30, do: block, for: 1h}

  - name: per-account
    description: Many addresses that try one account. Never a block, which would let anybody lock its owner out.
    key: email
    when: {path: /login}
    rate: 10/minute
    penalty:
      within: 15m
      on_status: [401]
      steps:
        - {after: 5, do: challenge, for: 15m}
