story: West fails a few requests. If it leaves DNS, latency records give all its clients to south, whose pods collapse.
fleet: {regions: 3, routing: latency, headroom: 1.25, replicas: 10, ttl: 300, collapses: true}
span: 9
faults:
  - {kind: dependency, share: 0.15, in: [west]}
