# wiki.yaml
apiVersion: failover/v1alpha1
kind: Application
metadata: {name: wiki}
spec:
  mode: auto
  onShortage: partial
  placement: [{cluster: east}, {cluster: west, group: 1}]
  workloads:
    - kind: Deployment
      namespace: wiki
      name: wiki
      volumes: restored
      recovery:
        rpo: 15m
        report: wiki-recovery/report-backups
        backup: wiki-recovery/last-backup
        restore: wiki-recovery/restore
  dns:
    - {name: wiki.example.test, zone: main, ttl: 10s, publish: first, clusters: [east, west]}
  probe: {kind: http, port: 80, serverName: wiki.example.test, path: /}
