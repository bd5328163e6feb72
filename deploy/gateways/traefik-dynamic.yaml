# Headroom behind Traefik: the dynamic configuration, for traefik.yaml.
# When Headroom is down, clients get 502 until the next health check, and then pass unlimited. To go on refusing them,
# give the router headroom the service headroom-nodes.
http:
  routers:
    app: {entryPoints: [web], rule: "PathPrefix(`/`)", middlewares: [headroom], service: app}
    headroom: {entryPoints: [headroom], rule: "Path(`/v1/auth`)", middlewares: [headroom-retry], service: headroom}
  middlewares:
    headroom:
      forwardAuth: {address: "http://127.0.0.1:7413/v1/auth", trustForwardHeader: false, maxResponseBodySize: 4096}
    headroom-retry:
      retry: {attempts: 10}
  services:
    app:
      loadBalancer:
        servers: [{url: "http://10.0.0.9:8080"}]
    headroom:
      failover: {service: headroom-nodes, fallback: ping@internal}
    headroom-nodes:
      loadBalancer:
        servers: [{url: "http://10.0.0.1:7403"}, {url: "http://10.0.0.2:7403"}, {url: "http://10.0.0.3:7403"}]
        healthCheck: {path: /readyz, interval: 1s}
