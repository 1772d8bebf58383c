story: West fails for two minutes. Without clients its caches empty, so it passes every check and then fails under its usual load.
fleet: {regions: 3, headroom: 1.6, ttl: 5, cold: true, retries: 2}
span: 11
faults:
  - {kind: pods, in: [west], until: 120}
