story: Every request fails in the active region, while a standby of the same size is ready.
fleet: {regions: 2, routing: standby, replicas: 10, standby: 10, headroom: 1.6, ttl: 5}
span: 3
faults:
  - {kind: pods, in: [north]}
