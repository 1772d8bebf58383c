story: One of a region's two datacenters fails. Only the cluster in that datacenter is evacuated.
victim: north-b
lab: {preset: five-clusters}
steps:
  - wait-healthy
  - fault: {kind: datacenter, target: north-b}
  - wait-run: {state: done, within: 120}
  - wait-verdict: {cluster: north-b1, verdict: DOWN, within: 120}
expect:
  verdict: DOWN
  runs: 1
  state: done
  moved: [north-b1]
