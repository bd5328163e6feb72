# Makes Istio's ingress gateway ask the provider of istio-mesh.yaml about every request. It was not run in Istio.
# Install that provider first: without it, Istio denies all that this policy selects.
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: headroom, namespace: istio-system} # the gateway's namespace
spec:
  selector: {matchLabels: {istio: ingressgateway}}
  action: CUSTOM
  provider: {name: headroom}
  rules: [{}] # every request
