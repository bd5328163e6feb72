{{- include "headroom.validate" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "headroom.name" . }}-node
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "headroom.labels" . | nindent 4 }}
data:
  node.yaml: | {{- include "headroom.nodeFile" . | nindent 4 }}
{{- if not .Values.existingLimitsConfigMap }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "headroom.name" . }}-limits
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "headroom.labels" . | nindent 4 }}
data: {{- include "headroom.limitsData" . | trim | nindent 2 }}
{{- end }}
