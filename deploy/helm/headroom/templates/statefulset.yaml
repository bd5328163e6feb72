{{- $name := include "headroom.name" . -}}
{{- $scheme := include "headroom.httpScheme" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "headroom.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-nodes
  # A pod is not ready before it has met others, so they must start together. Updates still go one by one.
  podManagementPolicy: Parallel
  # Time for a restarted node's standby copies to complete before the next one stops.
  minReadySeconds: 10
  selector:
    matchLabels: {{- include "headroom.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "headroom.selector" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        checksum/node-file: {{ include "headroom.settings" . | sha256sum | quote }}
        {{- /* A node learns only at its start whether it is meant to be alone. */}}
        {{- if eq (int .Values.replicas) 1 }}
        headroom/alone: "true"
        {{- end }}
        {{- if .Values.metrics.annotations }}
        prometheus.io/scrape: "true"
        prometheus.io/port: "7402"
        prometheus.io/scheme: {{ $scheme }}
        {{- end }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- include "headroom.podSpec" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ add .Values.shutdownDelaySeconds 60 }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        {{- with .Values.topologySpreadConstraints }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "headroom.selector" $ | nindent 14 }}
        {{- end }}
        {{- end }}
      containers:
        - name: headroom
          {{- include "headroom.container" . | nindent 10 }}
          command: [headroomd, --config, /etc/headroom/node/node.yaml]
          terminationMessagePolicy: FallbackToLogsOnError
          ports:
            {{- range $port, $number := merge (include "headroom.clientPorts" . | fromYaml) (dict "gossip" 7401 "http" 7402) }}
            - {name: {{ $port }}, containerPort: {{ $number }}}
            {{- end }}
          # No port is open while a node reads its store, which may take minutes.
          startupProbe:
            httpGet: {path: /livez, port: http, scheme: {{ upper $scheme }}}
            periodSeconds: 1
            failureThreshold: 900
          livenessProbe:
            httpGet: {path: /livez, port: http, scheme: {{ upper $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: {{ upper $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
          resources: {{- toYaml .Values.resources | nindent 12 }}
          # Whole folders: a file that is mounted by subPath is never updated.
          volumeMounts:
            - {name: data, mountPath: /var/lib/headroom}
            - {name: node, mountPath: /etc/headroom/node, readOnly: true}
            - {name: limits, mountPath: /etc/headroom/limits, readOnly: true}
            - {name: secret, mountPath: /etc/headroom/secret, readOnly: true}
            {{- range $volume, $source := dict "auth" .Values.auth "auth-keys" .Values.authKeys "client" .Values.clientProfile "tls" .Values.tls "cluster-tls" .Values.clusterTls }}
            {{- if ($source).existingSecret }}
            - {name: {{ $volume }}, mountPath: /etc/headroom/{{ $volume }}, readOnly: true}
            {{- end }}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      # Secrets belong to root and the fsGroup. 288 is mode 0440: a node refuses a secret with the default, 0644.
      volumes:
        - name: node
          configMap: {name: {{ $name }}-node}
        - name: limits
          configMap: {name: {{ .Values.existingLimitsConfigMap | default (printf "%s-limits" $name) | quote }}}
        - name: secret
          secret:
            secretName: {{ .Values.secret.existingSecret | default $name | quote }}
            defaultMode: 288
            items:
              - {key: {{ empty .Values.secret.existingSecret | ternary "secret" .Values.secret.key | quote }}, path: secret}
        {{- with .Values.auth.existingSecret }}
        - name: auth
          secret:
            secretName: {{ quote . }}
            defaultMode: 288
            items:
              - {key: {{ quote $.Values.auth.key }}, path: tokens}
        {{- end }}
        {{- range $volume, $source := dict "auth-keys" .Values.authKeys "client" .Values.clientProfile "tls" .Values.tls "cluster-tls" .Values.clusterTls }}
        {{- with ($source).existingSecret }}
        - name: {{ $volume }}
          secret: {secretName: {{ quote . }}, defaultMode: 288}
        {{- end }}
        {{- end }}
        {{- if not .Values.persistence.enabled }}
        - {name: data, emptyDir: {}}
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  {{- if .Values.persistence.enabled }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ quote .Values.persistence.size }}}}
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
  {{- end }}
