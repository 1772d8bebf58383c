story: West dies, and latency records give all its clients to south. Their retries turn a slight overload into a large one.
fleet: {regions: 3, routing: latency, headroom: 1.3, retries: 2, ttl: 30}
span: 8
faults:
  - {kind: dead, in: [west]}
