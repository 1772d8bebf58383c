{{- if and .Values.backups.schedule .Values.controller.enabled (not .Values.servicesOnly) }}
{{- $pod := include "failover.pod" (list . "backup") | fromYaml }}
{{- $_ := unset $pod.spec "priorityClassName" }}
# This claim lacks the chart's labels and outlasts the release, so that neither a restore nor an uninstall deletes the backups.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: failover-backups
  namespace: {{ .Release.Namespace }}
  annotations: {helm.sh/resource-policy: keep, argocd.argoproj.io/sync-options: "Prune=false,Delete=false"}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: {{ quote .Values.backups.storage }}}}
  {{- with default .Values.storageClass .Values.backups.storageClass }}
  storageClassName: {{ quote . }}
  {{- end }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: failover-backup
  namespace: {{ .Release.Namespace }}
  labels: {{- include "failover.labels" (list . "backup") | nindent 4 }}
spec:
  schedule: {{ quote .Values.backups.schedule }}
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1
  jobTemplate:
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: 3600
      template:
        {{- toYaml $pod | nindent 8 }}
          restartPolicy: Never
          # The backup reads the controller's volume, which is attached only to the controller's node.
          affinity:
            podAffinity:
              requiredDuringSchedulingIgnoredDuringExecution:
                - topologyKey: kubernetes.io/hostname
                  labelSelector:
                    matchLabels: {{- include "failover.labels" (list . "controller") | nindent 22 }}
          volumes:
            - {name: data, persistentVolumeClaim: {claimName: data-failover-controller-0}}
            - {name: backups, persistentVolumeClaim: {claimName: failover-backups}}
          containers:
            - name: backup
              image: {{ quote .Values.image }}
              imagePullPolicy: {{ .Values.imagePullPolicy }}
              args: [store, backup, /var/lib/backups, "--keep={{ int .Values.backups.keep }}", --state=/var/lib/failover/state]
              resources: {{ toJson .Values.backups.resources }}
              terminationMessagePolicy: FallbackToLogsOnError
              securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
              volumeMounts:
                - {name: data, mountPath: /var/lib/failover}
                - {name: backups, mountPath: /var/lib/backups}
{{- end }}
