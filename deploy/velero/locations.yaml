# One location for each cluster, in a store outside both regions. Create both in both clusters.
# Then make only the cluster's own location ReadWrite.
apiVersion: velero.io/v1
kind: BackupStorageLocation
metadata: {name: wiki-east, namespace: velero}
spec:
  provider: aws
  objectStorage: {bucket: backups, prefix: wiki-east}
  config: {region: us-east-1, s3Url: "https://s3.example.test", s3ForcePathStyle: "true"}
  accessMode: ReadOnly
  backupSyncPeriod: 10s   # Velero still looks only once a minute; with the default it may skip a turn
---
apiVersion: velero.io/v1
kind: BackupStorageLocation
metadata: {name: wiki-west, namespace: velero}
spec:
  provider: aws
  objectStorage: {bucket: backups, prefix: wiki-west}
  config: {region: us-east-1, s3Url: "https://s3.example.test", s3ForcePathStyle: "true"}
  accessMode: ReadOnly
  backupSyncPeriod: 10s   # Velero still looks only once a minute; with the default it may skip a turn
