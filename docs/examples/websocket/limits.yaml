# WebSocket channels. Check once for a connection and renew its lease while it is open; check again for each message.
limits:
  - name: connections
    description: A connection that is not renewed frees its slot after 30 s. After 2 h the client must reconnect.
    key: user
    when: {event: connect}
    slots: 3
    ttl: 30s
    max_hold: 2h

  - name: messages
    description: Per user and channel. Somebody who keeps flooding is muted there.
    key: [user, channel]
    when: {event: message}
    rate: 5/s
    burst: 10
    penalty:
      within: 1m
      steps:
        - {after: 20, do: block, for: 5m}

  - name: fan-out
    description: Bytes that a channel sends to all its subscribers together.
    key: channel
    when: {event: message}
    rate: 10MB/s
    cost: {from: [bytes, subscribers], default: 1}
