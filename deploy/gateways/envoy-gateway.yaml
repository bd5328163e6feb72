# Headroom as the external authorizer of an Envoy Gateway, here default/eg: kubectl apply -f envoy-gateway.yaml
# Its filter is tested in Envoy, but this file was not run in Envoy Gateway.
# When Headroom is down, requests pass unlimited. To refuse them with 503, set failOpen to false.
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {name: headroom, namespace: default}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: eg}]
  extAuth:
    headersToExtAuth: [x-forwarded-for, origin, x-api-key, x-headroom-token] # add the headers of api.attributes
    timeout: 15s # for all tries
    failOpen: true
    statusOnError: 503
    http:
      backendRefs: [{name: eu-headroom, namespace: limits, port: 7403}]
      path: /v1/auth
      backendSettings:
        loadBalancer: {type: RoundRobin}
        retry:
          numRetries: 10
          retryOn: {triggers: [5xx]}
          perRetry: {backOff: {baseInterval: 2ms, maxInterval: 6s}} # Envoy also times a try by maxInterval
        circuitBreaker: # beyond a threshold Envoy does not ask, and the request passes
          {maxConnections: 65536, maxPendingRequests: 65536, maxParallelRequests: 65536, maxParallelRetries: 65536}
---
# Lets that policy name the Service in Headroom's namespace.
apiVersion: gateway.networking.k8s.io/v1beta1
kind: ReferenceGrant
metadata: {name: headroom, namespace: limits}
spec:
  from: [{group: gateway.envoyproxy.io, kind: SecurityPolicy, namespace: default}]
  to: [{group: "", kind: Service, name: eu-headroom}]
# If the nodes ask for a token, add the policy below. In each HTTPRoute, remove the header again with a
# RequestHeaderModifier, or your application gets the token too.
# ---
# apiVersion: gateway.envoyproxy.io/v1alpha1
# kind: ClientTrafficPolicy
# metadata: {name: headroom, namespace: default}
# spec:
#   targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: eg}]
#   headers: {earlyRequestHeaders: {set: [{name: x-headroom-token, value: TOKEN}]}}
