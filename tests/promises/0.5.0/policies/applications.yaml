apiVersion: failover/v1alpha1
kind: Application
metadata:
  name: shop
spec:
  mode: auto
  floor: 100
  onShortage: shed
  workloads:
  - kind: Deployment
    namespace: shop
    names:
    - shop-000
    - shop-001
    - shop-002
    placement:
    - cluster: north-1
      weight: 1
      min: 1
    - cluster: south-1
      weight: 1
      min: 1
    - cluster: west-1
      weight: 1
      min: 1
  dns:
  - name: shop.lab.test
    zones:
    - lab-test
    type: A
    ttl: 5s
    publish: all
  tier: 1
  survives: region
  windows:
  - name: day
    cron: 24 21 * * *
    duration: 1m
    weights:
      region/west: 4
---
apiVersion: failover/v1alpha1
kind: Application
metadata:
  name: ledger
spec:
  mode: approve
  floor: 100
  onShortage: partial
  workloads:
  - kind: Deployment
    namespace: ledger
    names:
    - ledger
    placement:
    - cluster: north-1
      weight: 1
      min: 1
    - cluster: south-1
      weight: 1
      min: 1
    - cluster: west-1
      weight: 1
      min: 1
  dns:
  - name: ledger.lab.test
    zones:
    - lab-test
    type: A
    ttl: 5s
    publish: all
