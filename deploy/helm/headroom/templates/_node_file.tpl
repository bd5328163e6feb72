{{/* The node file that the values give. Nodes advertise their pod's address, so none waits for DNS after a restart. */}}
{{- define "headroom.generatedNodeFile" -}}
{{- $any := .Values.ipv6 | ternary "[::]" "0.0.0.0" -}}
{{- $self := .Values.ipv6 | ternary "[${POD_IP}]" "${POD_IP}" -}}
{{- $ports := merge (include "headroom.clientPorts" . | fromYaml) (dict "http" 7402) -}}
node:
  name: ${POD_NAME}
  region: {{ .Values.region | quote }}
  host: ${HOST_NAME}
  data: /var/lib/headroom
  workers: {{ .Values.workers }}
  watch: true
  shutdown_delay: {{ .Values.shutdownDelaySeconds }}s
listen:
  gossip: "tcp://{{ $any }}:7401"
  {{- range $name, $port := $ports }}
  {{ $name }}: "{{ $any }}:{{ $port }}"
  {{- end }}
advertise:
  rpc: "{{ $self }}:7400"
  gossip: "tcp://{{ .Values.gossip.advertiseHost | default $self }}:7401"
cluster:
  name: {{ .Values.clusterName | quote }}
  join: {{ prepend .Values.join (printf "tcp://%s-nodes.%s.svc:7401" (include "headroom.name" .) .Release.Namespace) | toJson }}
  secret_file: /etc/headroom/secret/secret
  {{- if .Values.gossip.direct }}
  direct_gossip: true
  {{- end }}
  {{- with (.Values.authKeys).keys }}
  {{- $_ := required "authKeys.keys needs authKeys.existingSecret" $.Values.authKeys.existingSecret }}
  auth_key_files:
    {{- range . }}
    - /etc/headroom/{{ eq . "secret" | ternary "secret" "auth-keys" }}/{{ . }}
    {{- end }}
  {{- end }}
  {{- if .Values.clusterTls.existingSecret }}
  tls:
    ca: /etc/headroom/cluster-tls/ca.crt
    certificate: /etc/headroom/cluster-tls/tls.crt
    key: /etc/headroom/cluster-tls/tls.key
    {{- if has .Values.clusterTls.mode (list "accept" "prefer") }}
    mode: {{ .Values.clusterTls.mode }}
    {{- end }}
  {{- end }}
{{- with .Values.regions }}
regions: {{ toJson . }}
{{- end }}
limits: /etc/headroom/limits/limits.yaml
{{- if .Values.auth.existingSecret }}
auth: {tokens_file: /etc/headroom/auth/tokens}
{{- end }}
{{- if and .Values.tls.existingSecret .Values.tls.listeners }}
tls:
  {{- range $name := keys $ports | sortAlpha }}
  {{- if has $name $.Values.tls.listeners }}
  {{ $name }}:
    certificate: /etc/headroom/tls/tls.crt
    key: /etc/headroom/tls/tls.key
    {{- if and $.Values.tls.clientAuth (ne $name "http") }}
    client_ca: /etc/headroom/tls/ca.crt
    {{- end }}
  {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* All of the node file that needs a restart to apply. */}}
{{- define "headroom.settings" -}}
{{- mergeOverwrite (include "headroom.generatedNodeFile" . | fromYaml) (deepCopy .Values.nodeFile) | toYaml -}}
{{- end }}

{{/* A new region is formed by a majority of its pods, so there can be only one. That number is no part of the pods'
checksum: scaling restarts nothing, except to or from one pod. */}}
{{- define "headroom.nodeFile" -}}
{{- $majority := dict "cluster" (dict "bootstrap_expect" (add1 (div .Values.replicas 2))) -}}
{{- mergeOverwrite $majority (include "headroom.settings" . | fromYaml) | toYaml -}}
{{- end }}
