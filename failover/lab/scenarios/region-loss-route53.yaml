story: A region fails, with the zone at Route 53. Its replicas start in other regions, and its address is removed from DNS. When the region recovers, nothing moves back automatically.
victim: north
lab: {dns: [route53]}
steps:
  - wait-healthy
  - fault: {kind: region, target: north}
  - wait-run: {state: done, within: 120}
  - wait-verdict: {cluster: north-1, verdict: DOWN, within: 120}
  - clear: {kind: region, target: north}
  - wait-verdict: {cluster: north-1, verdict: HEALTHY, within: 120}
expect:
  verdict: DOWN
  runs: 1
  state: done
  moved: [north-1]
