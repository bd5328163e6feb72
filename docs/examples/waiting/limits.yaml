# Calls to other people's APIs: ten a second to the provider, two at once; one a second for each of your accounts there.
limits:
  - name: account
    key: [account]
    rate: 1/s
  - name: provider
    key: [provider]
    rate: 10/s
    burst: 2
