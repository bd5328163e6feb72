server: {address: 127.0.0.1, port: 0, shutdown: immediate}
headroom: {timeout: 30s, fail-mode: closed}
spring.cloud.gateway.server.webflux:
  default-filters: [{name: RequestRateLimiter, args: {headroom.limits: a}}]
  routes:
    - {id: default, uri: "no://op", predicates: [Path=/default]}
    - {id: own, uri: "no://op", predicates: [Path=/own], filters: [{name: RequestRateLimiter, args: {headroom.limits: b}}]}
    - {id: changing, uri: "no://op", predicates: [Path=/changing], filters: [{name: RequestRateLimiter, args: {headroom.limits: b}}]}
    - {id: cost, uri: "no://op", predicates: [Path=/cost], filters: [{name: RequestRateLimiter, args: {headroom.cost: 3}}]}
    - {id: bare, uri: "no://op", predicates: [Path=/bare], filters: [RequestRateLimiter]}
    - {id: list, uri: "no://op", predicates: [Path=/list], filters: [{name: RequestRateLimiter, args: {headroom.limits: [b, c]}}]}
    - id: two
      uri: "no://op"
      predicates: [Path=/two]
      filters:
        - {name: RequestRateLimiter, args: {headroom.limits: b}}
        - {name: RequestRateLimiter, args: {headroom.limits: c, headroom.cost: 5}}
---
spring.config.activate.on-profile: misspelt
spring.cloud.gateway.server.webflux.default-filters: [{name: RequestRateLimiter, args: {headroom.costs: 10}}]
