# Headroom as an external authorizer of Istio, for istio-policy.yaml. Merge this meshConfig into your installation's.
# Its filter is tested in Envoy, but this file was not run in Istio.
# When Headroom is down, requests pass unlimited. To refuse them with 503, set failOpen to false.
apiVersion: install.istio.io/v1alpha1
kind: IstioOperator
spec:
  meshConfig:
    extensionProviders:
      - name: headroom
        envoyExtAuthzHttp:
          service: eu-headroom.limits.svc.cluster.local
          port: 7403
          pathPrefix: /v1/auth
          timeout: 6s # longer than api.max_delay
          failOpen: true
          statusOnError: "503"
          # Add the headers of api.attributes. "*key" is X-Api-Key, also as X_Api_Key, which CGI reads as the same.
          includeRequestHeadersInCheck: [x-forwarded-for, origin, "*key"]
          # includeAdditionalHeadersInCheck: {x-headroom-token: TOKEN}
          headersToDownstreamOnAllow: [ratelimit, ratelimit-policy, "x-ratelimit-*"]
