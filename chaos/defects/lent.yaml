# For the defect `cap-lent` (chaos/scripts/defects.sh). Regions lend nothing of this cap, and each gets about what it asks for:
# now a little more than its reserve, now a little less. Whoever has lent of it is soon short of it.
limits:
  - name: cap-tenant
    key: [tenant]
    algorithm: token_bucket
    rate: 12/s
    burst: 60
    scope: global
    reserve: 100%
    on_unavailable: deny
