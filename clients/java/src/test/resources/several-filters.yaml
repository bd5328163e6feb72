server: {address: 127.0.0.1, port: 0, shutdown: immediate}
headroom: {timeout: 30s, fail-mode: closed, attributes: {plan: X-Plan, tenant: X-Tenant}}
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
    - {id: equal, uri: "no://op", predicates: [Path=/equal], filters: [&b {name: RequestRateLimiter, args: {headroom.limits: b}}, *b]}
    - {id: removed, uri: "no://op", predicates: [Path=/removed], filters: [RemoveRequestHeader=X-Api-Key, *b]}
    - {id: replaced, uri: "no://op", predicates: [Path=/replaced], filters: ["SetRequestHeader=X-Api-Key, upstream", *b]}
    - {id: stripped, uri: "no://op", predicates: [Path=/svc/**], filters: [StripPrefix=1, *b]}
    - {id: host, uri: "no://op", predicates: [Path=/host], filters: [SetRequestHostHeader=internal, *b]}
    - {id: plan, uri: "no://op", predicates: [Path=/plan], filters: [RemoveRequestHeader=X-Plan, *b]}
    - id: chosen
      uri: "no://op"
      predicates: [Path=/chosen]
      filters:
        - RemoveRequestHeader=X-Tenant
        - SetRequestHeader=X-Api-Key, verified
        - {name: RequestRateLimiter, args: {headroom.read.tenant: original, headroom.read.api_key: filtered}}
---
spring.config.activate.on-profile: unknown-attribute
spring.cloud.gateway.server.webflux.default-filters: [{name: RequestRateLimiter, args: {headroom.read.tennant: original}}]
---
spring.config.activate.on-profile: misspelt
spring.cloud.gateway.server.webflux.default-filters: [{name: RequestRateLimiter, args: {headroom.costs: 10}}]
