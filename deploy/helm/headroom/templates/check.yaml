{{- if .Values.checkBeforeUpgrade }}
{{- $name := printf "%s-check" (include "headroom.name" .) }}
# Running nodes keep their limits when the file is invalid, but one that restarts would fail. So an upgrade checks a
# copy of the new files first. If that fails, the Job stays, and its log has the reason.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-node
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "headroom.labels" . | nindent 4 }}
  annotations: {{- include "headroom.checkHook" 0 | nindent 4 }}
data:
  node.yaml: | {{- include "headroom.nodeFile" . | nindent 4 }}
{{- if not .Values.existingLimitsConfigMap }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-limits
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "headroom.labels" . | nindent 4 }}
  annotations: {{- include "headroom.checkHook" 0 | nindent 4 }}
data: {{- include "headroom.limitsData" . | trim | nindent 2 }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "headroom.labels" . | nindent 4 }}
  annotations: {{- include "headroom.checkHook" 1 | nindent 4 }}
spec:
  backoffLimit: 0
  template:
    metadata:
      # A service mesh's sidecar would keep the Job from ending.
      labels: {sidecar.istio.io/inject: "false"}
      annotations: {linkerd.io/inject: disabled}
    spec:
      {{- include "headroom.podSpec" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: check
          {{- include "headroom.container" . | nindent 10 }}
          command: [headroom, config, check, /etc/headroom/node/node.yaml]
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            requests: {cpu: 100m, memory: 128Mi}
            {{- with .Values.resources.limits }}
            limits: {{- toYaml . | nindent 14 }}
            {{- end }}
          volumeMounts:
            - {name: node, mountPath: /etc/headroom/node, readOnly: true}
            - {name: limits, mountPath: /etc/headroom/limits, readOnly: true}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: node
          configMap: {name: {{ $name }}-node}
        - name: limits
          configMap: {name: {{ .Values.existingLimitsConfigMap | default (printf "%s-limits" $name) | quote }}}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
{{- end }}

{{/* Takes the hook's weight. */}}
{{- define "headroom.checkHook" -}}
helm.sh/hook: pre-upgrade
helm.sh/hook-weight: {{ quote . }}
helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}
