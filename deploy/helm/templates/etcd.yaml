{{- if and .Values.etcd.enabled (not .Values.servicesOnly) }}
{{- $listen := .Values.listenAddress }}
{{- $pod := include "failover.pod" (list . "etcd") | fromYaml }}
{{- $_ := set $pod.metadata.labels "failover/serves" "true" }}
{{- $own := dict }}{{ $members := list }}{{ $aliases := list }}
{{- range $one := .Values.controllers }}
{{- if eq .name $.Values.cluster }}{{ $own = . }}{{ end }}
{{- range include "failover.peerUrls" . | splitList "," }}{{ $members = append $members (printf "%s=%s" $one.name .) }}{{ end }}
{{- if include "failover.isAddress" . }}{{ $aliases = append $aliases (dict "ip" .host "hostnames" (list (include "failover.alias" .))) }}{{ end }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: failover-etcd
  namespace: {{ .Release.Namespace }}
  labels: {{- include "failover.labels" (list . "etcd") | nindent 4 }}
spec:
  replicas: 1
  serviceName: failover-etcd
  selector:
    matchLabels: {{- include "failover.labels" (list . "etcd") | nindent 6 }}
  volumeClaimTemplates:
    - {{- include "failover.claim" (list . "etcd") | nindent 6 }}
  template:
    {{- toYaml $pod | nindent 4 }}
      hostAliases: {{ toJson $aliases }}
      volumes:
        - {{ include "failover.secret" (list . "etcd") }}
      containers:
        - {{- include "failover.container" (list . "etcd" 2381) | nindent 10 }}
          command: [/usr/local/bin/etcd]
          args:
            - --name={{ .Values.cluster }}
            - --data-dir=/var/lib/etcd/data
            - --initial-cluster={{ join "," $members }}
            - --initial-cluster-state={{ .Values.etcd.clusterState }}
            - --initial-cluster-token={{ .Values.fleet }}
            - --initial-advertise-peer-urls={{ include "failover.peerUrls" $own }}
            - --advertise-client-urls=https://{{ include "failover.host" $own }}:{{ $own.etcdPort }}
            - --listen-client-urls=https://{{ $listen }}:2379
            - --listen-peer-urls=https://{{ $listen }}:2380
            - --listen-metrics-urls=http://{{ $listen }}:2381
            - --client-cert-auth
            - --trusted-ca-file=/etc/etcd/ca.crt
            - --cert-file=/etc/etcd/tls.crt
            - --key-file=/etc/etcd/tls.key
            - --peer-client-cert-auth
            - --peer-trusted-ca-file=/etc/etcd/ca.crt
            - --peer-cert-file=/etc/etcd/tls.crt
            - --peer-key-file=/etc/etcd/tls.key
            # Peers connect through NAT, from addresses that no certificate lists. etcd checks the certificate's name instead.
            - --peer-skip-client-san-verification
            - --peer-cert-allowed-cn=failover-etcd
            # These timings allow round trips of up to 200 ms.
            - --heartbeat-interval=200
            - --election-timeout=2000
            - --quota-backend-bytes={{ int64 .Values.etcd.quotaBytes }}
            # failover's leader compacts etcd every minute. Automatic compaction covers times without a leader.
            - --auto-compaction-mode=periodic
            - --auto-compaction-retention=1h
            - --log-level=warn
          ports: [{name: etcd, containerPort: 2379}, {name: peer, containerPort: 2380}]
          volumeMounts:
            - {name: data, mountPath: /var/lib/etcd}
            - {name: etcd, mountPath: /etc/etcd, readOnly: true}
{{- end }}
