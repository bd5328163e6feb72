# A bucket that is hot and full until a burst of requests exhausts it, as one does after 60 s under seed 8.
limits:
  - {name: all, algorithm: token_bucket, rate: 3000/s, burst: 6000}
