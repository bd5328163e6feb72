# Headroom behind Traefik 3.7 or later: the static configuration, for traefik-dynamic.yaml.
entryPoints:
  web:
    address: ":80"
  headroom: # ForwardAuth takes one address, so Traefik balances over the nodes here
    address: "127.0.0.1:7413"
    forwardedHeaders: {insecure: true, notAppendXForwardedFor: true}
ping: {manualRouting: true}
providers:
  file: {filename: /etc/headroom/traefik-dynamic.yaml}
