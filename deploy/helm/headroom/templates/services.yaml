{{- $name := include "headroom.name" . -}}
# For clients: the pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "headroom.labels" . | nindent 4 }}
  annotations: {{- toYaml .Values.service.annotations | nindent 4 }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "headroom.selector" . | nindent 4 }}
  ports:
    {{- range $port, $number := include "headroom.clientPorts" . | fromYaml }}
    - {name: {{ $port }}, port: {{ $number }}, targetPort: {{ $port }}}
    {{- end }}
---
# For nodes: all pods. None becomes ready before it has found others by this name.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "headroom.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "headroom.selector" . | nindent 4 }}
  ports:
    - {name: rpc, port: 7400, targetPort: rpc}
    - {name: gossip, port: 7401, targetPort: gossip}
    - {name: http, port: 7402, targetPort: http}
{{- range $ordinal := until (int .Values.gossip.services.count) }}
{{- $pod := printf "%s-%d" $name $ordinal }}
---
# For other regions: one pod.
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}-gossip
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "headroom.labels" $ | nindent 4 }}
  annotations: {{ toJson $.Values.gossip.services.annotations | replace "${POD_NAME}" $pod }}
spec:
  type: {{ $.Values.gossip.services.type }}
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: {{ $pod }}}
  ports:
    - {name: gossip, port: 7401, targetPort: gossip}
{{- end }}
