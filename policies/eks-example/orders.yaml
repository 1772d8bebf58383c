# orders.yaml
apiVersion: failover/v1alpha1
kind: Database
metadata: {name: orders}
spec:
  driver: cloudnative-pg
  members:               # in order of preference
    - {cluster: west, namespace: shop, name: orders-west, host: orders-west.example.com}
    - {cluster: east, namespace: shop, name: orders-east, host: orders-east.example.com}
  dns: {name: orders.example.com, zone: public}   # a CNAME to the writer's host
  promote: person        # after a loss, a person decides whether to promote the standby database
  rpo: 30s               # objective: lose at most the writes of this time
