{{- if or .Values.controller.enabled .Values.etcd.enabled }}
{{- $ports := dict }}
{{- if .Values.controller.enabled }}{{ $_ := set $ports "api" 7443 }}{{ end }}
{{- if .Values.dashboard.enabled }}{{ $_ := set $ports "dashboard" 7480 }}{{ end }}
{{- if .Values.etcd.enabled }}
{{- $access := get (default dict .Values.service.annotations) "failover/etcd-access" }}
{{- /* A range that is wider than a /8 keeps nobody out, except IPv6's private one. */}}
{{- $limited := not (empty .Values.service.loadBalancerSourceRanges) }}
{{- range .Values.service.loadBalancerSourceRanges }}
{{- if and (regexMatch "/[0-7]$" (trim .)) (not (regexMatch "^[fF][cdCD]" (trim .))) }}{{ $limited = false }}{{ end }}
{{- end }}
{{- if or $limited (has $access (list "private" "public" "checked")) }}
{{- $_ := merge $ports (dict "etcd" 2379 "peer" 2380) }}
{{- else if not (or .Values.servicesOnly (eq $access "closed")) }}
{{- /* Leaving the ports out instead would cost an upgraded installation its quorum. */}}
{{- fail "etcd could be open to the internet: set service.loadBalancerSourceRanges, or in service.annotations `failover/etcd-access: private` if an internal load balancer or a firewall keeps the internet out, or `failover/etcd-access: public` to accept that anybody can overload etcd" }}
{{- end }}
{{- end }}
# The controller and etcd share one load balancer: each port goes to the pod that has a port of that name.
apiVersion: v1
kind: Service
metadata:
  name: failover
  namespace: {{ .Release.Namespace }}
  labels: {{- include "failover.selector" . | nindent 4 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  {{- if and .Values.service.loadBalancerClass (eq .Values.service.type "LoadBalancer") }}
  loadBalancerClass: {{ quote .Values.service.loadBalancerClass }}
  {{- end }}
  # An etcd member becomes ready only after reaching another member, so unready pods must be reachable.
  publishNotReadyAddresses: true
  {{- with .Values.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    {{- include "failover.selector" . | nindent 4 }}
    failover/serves: "true"
  ports:
    {{- range $name, $port := $ports }}
    - name: {{ $name }}
      port: {{ $port }}
      targetPort: {{ $name }}
      {{- if eq $.Values.service.type "NodePort" }}
      nodePort: {{ get $.Values.service.nodePorts $name }}
      {{- end }}
    {{- end }}
{{- end }}
{{- range $part, $port := dict "controller" (dict "api" 7443 "metrics" 9464) "etcd" (dict "etcd" 2379) }}
{{- if (get $.Values $part).enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: failover-{{ $part }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "failover.labels" (list $ $part) | nindent 4 }}
spec:
  publishNotReadyAddresses: true
  selector: {{- include "failover.labels" (list $ $part) | nindent 4 }}
  ports: [{{ range $name, $number := $port }}{name: {{ $name }}, port: {{ $number }}, targetPort: {{ $name }}}, {{ end }}]
{{- end }}
{{- end }}
{{- if and .Values.etcd.enabled (not .Values.servicesOnly) }}
{{- range .Values.controllers }}
{{- if not (include "failover.isAddress" .) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "failover.alias" . }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "failover.selector" $ | nindent 4 }}
spec: {type: ExternalName, externalName: {{ quote .host }}}
{{- end }}
{{- end }}
{{- end }}
