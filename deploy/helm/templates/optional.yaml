{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: failover, namespace: {{ .Release.Namespace }}}
spec:
  podSelector:
    matchLabels: {{- include "failover.selector" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  # Egress is unrestricted, because the policy can put probe targets, API servers, name servers and notifiers anywhere.
  egress: [{}]
  ingress:
    - ports: [{port: 7443}, {port: 7480}, {port: 2379}, {port: 2380}]
    {{- with .Values.networkPolicy.metricsFrom }}
    - ports: [{port: 9464}, {port: 2381}]
      from: {{ toJson . }}
    {{- end }}
{{- end }}
{{- if and .Values.serviceMonitor.enabled .Values.controller.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {name: failover, namespace: {{ .Release.Namespace }}, labels: {{ toJson .Values.serviceMonitor.labels }}}
spec:
  selector:
    matchLabels: {{- include "failover.labels" (list . "controller") | nindent 6 }}
  endpoints: [{port: metrics, interval: 15s}]
{{- end }}
{{- if and .Values.alertRules.enabled .Values.controller.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {name: failover, namespace: {{ .Release.Namespace }}, labels: {{ toJson .Values.alertRules.labels }}}
spec: {{- .Files.Get "files/rules.yaml" | nindent 2 }}
{{- end }}
