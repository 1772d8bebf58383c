# For the StatefulSet `wiki`, with two replicas and the claim template `data`. Apply it in both clusters.
# It needs the ConfigMap `restic` with restic.sh and CLUSTER, and the Secret `restic`. See docs/guides/volumes.md.
#
# The claims are declared here, as in the template, because a standby that never ran has none to restore into.
# For a further claim, extend report-backups, last-backup, and the scheduled backup of its pod.
apiVersion: v1
kind: List
items:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata: {name: data-wiki-0}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata: {name: data-wiki-1}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}

  - apiVersion: batch/v1
    kind: CronJob
    metadata: {name: report-backups}
    spec:
      schedule: "2-59/5 * * * *"   # two minutes after each backup
      concurrencyPolicy: Forbid
      jobTemplate:
        spec:
          backoffLimit: 0
          activeDeadlineSeconds: 240
          template:
            spec:
              restartPolicy: Never
              automountServiceAccountToken: false
              containers:
                - &restic
                  name: restic
                  image: restic/restic:0.18.1
                  command: [sh, /recipe/restic.sh]
                  args: [report, data-wiki-0, data-wiki-1]
                  env: [{name: CLUSTER, valueFrom: {configMapKeyRef: {name: restic, key: CLUSTER}}}]
                  envFrom: [{secretRef: {name: restic}}]
                  volumeMounts: [&script {name: recipe, mountPath: /recipe}]
              volumes: [&recipe {name: recipe, configMap: {name: restic}}]

  - apiVersion: batch/v1
    kind: CronJob
    metadata: {name: last-backup}
    spec:
      suspend: true
      schedule: "0 0 31 2 *"   # never
      jobTemplate:
        spec:
          backoffLimit: 1
          template:
            spec:
              restartPolicy: Never
              automountServiceAccountToken: false
              containers:
                - <<: *restic
                  args: [backup]
                  volumeMounts: &mounts
                    - *script
                    - &mount-0 {name: data-wiki-0, mountPath: /data/data-wiki-0}
                    - &mount-1 {name: data-wiki-1, mountPath: /data/data-wiki-1}
              volumes: &volumes
                - *recipe
                - &claim-0 {name: data-wiki-0, persistentVolumeClaim: {claimName: data-wiki-0}}
                - &claim-1 {name: data-wiki-1, persistentVolumeClaim: {claimName: data-wiki-1}}

  - apiVersion: batch/v1
    kind: CronJob
    metadata: {name: restore}
    spec:
      suspend: true
      schedule: "0 0 31 2 *"   # never
      jobTemplate:
        spec:
          backoffLimit: 1
          template:
            spec:
              restartPolicy: Never
              automountServiceAccountToken: false
              containers: [&restore {<<: *restic, args: [restore], volumeMounts: *mounts}]
              volumes: *volumes

  # In a drill, failover replaces the claims by scratch claims.
  - apiVersion: batch/v1
    kind: CronJob
    metadata: {name: check-backup}
    spec:
      suspend: true
      schedule: "0 0 31 2 *"   # never
      jobTemplate:
        spec:
          backoffLimit: 0
          template:
            spec:
              restartPolicy: Never
              automountServiceAccountToken: false
              initContainers: [*restore]
              containers:
                - name: check   # Replace it with a check that knows your data.
                  image: restic/restic:0.18.1
                  command: [sh, -c, 'find /data -type f | grep -q . || { echo empty >/dev/termination-log; exit 1; }']
                  volumeMounts: *mounts
              volumes: *volumes

  # It runs on the writer's node. In a cluster without the writer, one pod stays Pending and backs up nothing.
  - apiVersion: batch/v1
    kind: CronJob
    metadata: {name: backup-0}
    spec:
      schedule: "*/5 * * * *"
      concurrencyPolicy: Forbid
      jobTemplate:
        spec:
          backoffLimit: 0
          template:
            spec:
              restartPolicy: Never
              automountServiceAccountToken: false
              activeDeadlineSeconds: 3600   # from the pod's start
              affinity:
                podAffinity:
                  requiredDuringSchedulingIgnoredDuringExecution:
                    - topologyKey: kubernetes.io/hostname
                      labelSelector: {matchLabels: {statefulset.kubernetes.io/pod-name: wiki-0}}
              containers: [{<<: *restic, args: [backup], volumeMounts: [*script, *mount-0]}]
              volumes: [*recipe, *claim-0]

  - apiVersion: batch/v1
    kind: CronJob
    metadata: {name: backup-1}
    spec:
      schedule: "*/5 * * * *"
      concurrencyPolicy: Forbid
      jobTemplate:
        spec:
          backoffLimit: 0
          template:
            spec:
              restartPolicy: Never
              automountServiceAccountToken: false
              activeDeadlineSeconds: 3600   # from the pod's start
              affinity:
                podAffinity:
                  requiredDuringSchedulingIgnoredDuringExecution:
                    - topologyKey: kubernetes.io/hostname
                      labelSelector: {matchLabels: {statefulset.kubernetes.io/pod-name: wiki-1}}
              containers: [{<<: *restic, args: [backup], volumeMounts: [*script, *mount-1]}]
              volumes: [*recipe, *claim-1]

  - apiVersion: batch/v1
    kind: CronJob
    metadata: {name: forget-backups}
    spec:
      schedule: "33 3 * * *"
      concurrencyPolicy: Forbid
      jobTemplate:
        spec:
          backoffLimit: 1
          template:
            spec:
              restartPolicy: Never
              automountServiceAccountToken: false
              containers: [{<<: *restic, args: [forget]}]
              volumes: [*recipe]
