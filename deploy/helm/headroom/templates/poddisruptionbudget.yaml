apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "headroom.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "headroom.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1 # each counter is on two nodes
  selector:
    matchLabels: {{- include "headroom.selector" . | nindent 6 }}
