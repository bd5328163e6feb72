{{- with .Values.metrics.podMonitor }}
{{- if .enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "headroom.name" $ }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- merge (include "headroom.labels" $ | fromYaml) .labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "headroom.selector" $ | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      scheme: {{ include "headroom.httpScheme" $ }}
      interval: {{ .interval }}
      {{- with .tokenSecret }}
      authorization: {credentials: {name: {{ quote . }}, key: token}}
      {{- end }}
      {{- with .tlsConfig }}
      tlsConfig: {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
{{- end }}
