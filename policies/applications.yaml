# yaml-language-server: $schema=failover.schema.json
#
# An application fails over as a unit. It lists workloads, DNS names, allowed clusters, and what automation may do.
# Start with `mode: recommend`, read a few plans in `failover status`, then let automation act.
apiVersion: failover/v1alpha1
kind: Application
metadata:
  name: shop
spec:
  mode: auto
  floor: 100               # percent of the needed replicas that must be ready elsewhere before a planned move
  onShortage: shed         # if capacity is short, scale down higher tier numbers (or partial: move what fits; hold: move nothing)
  tier: 1                  # priority: lower numbers are placed first
  survives: region         # objective: survive the loss of any region; `failover survivability` checks this
  traffic: adaptive        # take a failing cluster out of DNS within seconds, and put it back when it recovers
  workloads:
    - kind: Deployment
      namespace: shop
      name: web
      placement:           # the Deployment has to exist in each cluster; 0 replicas are enough
        - {cluster: west, weight: 2, min: 2, max: 40}
        - {cluster: west-2, weight: 2, min: 2, max: 40}
        - {cluster: east, weight: 1, min: 1, max: 40}
        - {cluster: east-2, weight: 1, min: 1, max: 40}
        - {cluster: central, weight: 1, min: 1, max: 20}
      spread:
        - {over: region, atLeast: 2, atMost: 70}   # at most 70 % of the replicas in one region, if capacity allows
  windows:                 # more replicas in India while it is day there
    - {name: day-in-india, cron: "0 8 * * mon-fri", timezone: Asia/Kolkata, duration: 9h, weights: {region/ap-south: 3}}
  dns:
    - {name: shop.example.test, zone: example-test, ttl: 60s, publish: all}
  probe: {kind: https, path: /shop/healthz, host: shop.example.test}   # a failure of this probe moves this application only
---
apiVersion: failover/v1alpha1
kind: Application
metadata:
  name: ledger
spec:
  mode: approve            # automation prepares a run and waits for `failover approve`
  onShortage: hold
  workloads:
    - kind: Deployment
      namespace: ledger
      name: api
      placement:
        - {cluster: west, weight: 1, min: 2}
        - {cluster: east, weight: 1, min: 2}
    - kind: StatefulSet
      namespace: ledger
      name: database
      writers: single      # the default for StatefulSets: automation never moves this workload, because the old writer may be alive
      placement:
        - {cluster: west, weight: 1}
        - {cluster: east, weight: 1}
  dns:
    - {name: ledger.example.test, zone: example-test, type: CNAME, ttl: 60s, publish: first, clusters: [west, east]}
---
# This application has the lowest priority: it is placed last, and is the first to give up replicas for the shop.
apiVersion: failover/v1alpha1
kind: Application
metadata:
  name: thumbnails
spec:
  mode: auto
  onShortage: partial
  tier: 9
  workloads:
    - kind: Deployment
      namespace: thumbnails
      name: render
      requests: {cpu: 500m, memory: 512Mi}   # needed where the pods request nothing
      strategy: cost                         # the cheapest cluster that has free capacity
      placement:
        - {domain: provider/own-machines, group: 0}
        - {domain: region/us-east, group: 1}         # gets only the replicas that do not fit in group 0
        - {labels: {gdpr: "yes"}, group: 2}
      exclude: [west-2]
