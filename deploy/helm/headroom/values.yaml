# One release is one region. docs/operate/kubernetes.md explains how to run it.

# Build it from the Dockerfile and push it to your registry. The tag defaults to the chart's appVersion.
image: {repository: headroom, tag: "", pullPolicy: IfNotPresent}
imagePullSecrets: []
fullnameOverride: ""

# Three nodes survive the loss of any one.
replicas: 3

# --- regions ---

# It cannot be changed later: the pods would refuse their volumes.
region: local
# The same in all regions: the cluster's name, and every region with its weight, as {eu: {weight: 2}, us: {weight: 1}}.
clusterName: headroom
regions: {}
# Nodes of other regions, as tcp://HOST:7401.
join: []

# The secret that all nodes of all regions share: a Secret's name and key, or the value itself. With neither, a region
# on its own generates one at install. That needs `helm install`: tools that only render templates would make a new
# one each time.
secret: {existingSecret: "", key: secret, value: ""}

gossip:
  # Where other nodes reach a pod, if not at its IP address, as "${POD_NAME}.eu.example.com".
  advertiseHost: ""
  # Pods of this release dial each other's IP addresses, and only other regions use advertiseHost.
  direct: false
  # A Service for the gossip port of each of the first `count` pods. ${POD_NAME} is replaced in the annotations.
  services: {count: 0, type: LoadBalancer, annotations: {}}

# --- limits ---

# The text of the limits file: --set-file limits=limits.yaml. A change is applied without a restart. It has no
# default, so that an upgrade which forgets it fails, and does not remove every limit. For none, give "limits: []".
limits: ""
# Lists that it names, by file name.
limitsFiles: {}
# Instead of both: a ConfigMap with the key limits.yaml.
existingLimitsConfigMap: ""
# Run `headroom config check` in a Job before an upgrade changes anything.
checkBeforeUpgrade: true

# --- clients ---

# Besides rpc (7400): the JSON API and forward auth (7403), Envoy's service (7404) and the Redis protocol (7405).
listeners: {api: true, grpc: false, redis: false}
service: {type: ClusterIP, annotations: {}}

# A Secret with a tokens file. Without one, whoever reaches the rpc port can change limits.
auth: {existingSecret: "", key: tokens}

# A Secret with the profile that `kubectl exec POD -- headroom ...` uses: `nodes`, `token`, and with TLS `ca.pem`.
clientProfile: {existingSecret: ""}

# A Secret with tls.crt and tls.key, and the listeners that use it: rpc, api, grpc, redis, http. With clientAuth they
# require a client certificate from its ca.crt; http never does, since the kubelet has none.
tls: {existingSecret: "", listeners: [rpc, api, grpc, redis], clientAuth: false}

# A Secret with ca.crt, tls.crt and tls.key for mutual TLS between nodes. In a running cluster, set `mode` to accept,
# then prefer, then require, each in all regions before the next (docs/operate/runbook/secrets.md).
clusterTls: {existingSecret: "", mode: require}

# A Secret with keys that authenticate nodes, and one or two of its keys: a node signs with the first and accepts both.
# The name `secret` stands for the secret above. Rotate by [secret, key-1], then [key-1, secret], then [key-1].
authKeys: {existingSecret: "", keys: []}

metrics:
  # The prometheus.io/* annotations on the pods.
  annotations: true
  # For the Prometheus Operator. With `auth`, tokenSecret names a Secret whose key `token` has the role read.
  podMonitor: {enabled: false, labels: {}, interval: 15s, tokenSecret: "", tlsConfig: {}}

# --- nodes ---

# Merged over the generated node file (docs/reference/node-file.md), as {memory: {counters: 5M}}. A change restarts the pods.
nodeFile: {}

# A number, or auto: as many as resources.limits.cpu has whole CPUs.
workers: 1
# No CPU limit: a throttled node misses the deadlines of the others.
resources:
  requests: {cpu: 500m, memory: 512Mi}
  limits: {memory: 1Gi}

# How long a stopping pod serves on, so that Services and load balancers drop it first. It then has 60 s to hand over.
shutdownDelaySeconds: 5

# Without persistence a region loses its counters, and limits that were put, when all its pods are gone at once.
persistence: {enabled: true, size: 4Gi, storageClass: ""}

# Whether the first address of a pod is IPv6.
ipv6: false

# The group is what lets a node read its Secrets and write its volume. Set all three ids to null on OpenShift.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

# Empty: spread over machines and zones as far as possible.
topologySpreadConstraints: []
affinity: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}

# For ${NAME} in nodeFile, and for files such as GeoIP databases or envoy.config.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
