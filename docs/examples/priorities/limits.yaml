# 100 requests a second for all. Each class has a cap that it shares with the classes below it, so the rest is kept for
# those above: batch gets at most 50, and 20 are always left for critical requests.
limits:
  - name: batch
    when: {priority: batch}
    rate: 50/s
  - name: not-critical
    when: {priority: {not: critical}}
    rate: 80/s
  - name: backend
    rate: 100/s
