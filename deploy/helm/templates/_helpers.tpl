{{- define "failover.selector" -}}
app.kubernetes.io/part-of: failover
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- /* Takes (list $ PART). */}}
{{- define "failover.labels" -}}
{{ include "failover.selector" (first .) }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{- define "failover.host" -}}
{{ ternary (printf "[%s]" .host) .host (contains ":" .host) }}
{{- end }}

{{- /* etcd stores the addresses of its members. This name outlasts a load balancer. */}}
{{- define "failover.alias" -}}
failover-member-{{ .name | sha256sum | trunc 8 }}
{{- end }}

{{- define "failover.isAddress" -}}
{{ if regexMatch "^[0-9.]+$|:" .host }}true{{ end }}
{{- end }}

{{- define "failover.peerUrls" -}}
https://{{ include "failover.alias" . }}:{{ .peerPort }},https://{{ include "failover.host" . }}:{{ .peerPort }}
{{- end }}

{{- /* The metadata of a pod, and the beginning of its spec. Takes (list $ PART). */}}
{{- define "failover.pod" -}}
{{- $values := (first .).Values -}}
metadata:
  labels:
    {{- include "failover.labels" . | nindent 4 }}
    {{- if and (hasKey (default dict $values.serviceAccount.annotations) "azure.workload.identity/client-id") (not (hasKey (default dict $values.podLabels) "azure.workload.identity/use")) }}
    azure.workload.identity/use: "true"
    {{- end }}
    {{- with $values.podLabels }}{{ toYaml . | nindent 4 }}{{ end }}
  annotations: {{ toJson $values.podAnnotations }}
spec:
  serviceAccountName: failover-pods
  automountServiceAccountToken: false
  enableServiceLinks: false
  priorityClassName: {{ $values.priorityClass.name | quote }}
  imagePullSecrets: {{ toJson $values.imagePullSecrets }}
  {{- $architecture := ternary (dict "kubernetes.io/arch" $values.architecture) dict (not (empty $values.architecture)) }}
  nodeSelector: {{ merge dict (default dict $values.nodeSelector) $architecture | toJson }}
  tolerations: {{ toJson $values.tolerations }}
  securityContext:
    runAsNonRoot: true
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: {type: RuntimeDefault}
    {{- with $values.podSecurityContext }}{{ toYaml . | nindent 4 }}{{ end }}
{{- end }}

{{- /* Takes (list $ PART HEALTH_PORT). */}}
{{- define "failover.container" -}}
{{- $values := (first .).Values }}{{ $part := get $values (index . 1) -}}
name: {{ index . 1 }}
image: {{ default $values.image $part.image | quote }}
imagePullPolicy: {{ $values.imagePullPolicy }}
resources: {{ toJson $part.resources }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
startupProbe: {httpGet: {path: /livez, port: {{ last . }}}, periodSeconds: 1, timeoutSeconds: 5, failureThreshold: 600}
livenessProbe: {httpGet: {path: /livez, port: {{ last . }}}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
readinessProbe: {httpGet: {path: /readyz, port: {{ last . }}}, periodSeconds: 2, timeoutSeconds: 3, failureThreshold: 2}
{{- end }}

{{- /* Takes (list $ NAME). */}}
{{- define "failover.secret" -}}
{name: {{ last . }}, secret: {secretName: {{ get (first .).Values.secrets (last .) | quote }}, defaultMode: 288}}
{{- end }}

{{- /* Takes (list $ PART). */}}
{{- define "failover.claim" -}}
{{- $values := (first .).Values -}}
metadata: {name: data}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: {{ (get $values (last .)).storage | quote }}}}
  {{- with $values.storageClass }}
  storageClassName: {{ quote . }}
  {{- end }}
{{- end }}
