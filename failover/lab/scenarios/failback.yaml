story: A region fails and recovers. An operator fails back, which restores the original replicas and DNS records.
victim: north
steps:
  - wait-healthy
  - fault: {kind: region, target: north}
  - wait-run: {state: done, within: 120}
  - wait-verdict: {cluster: north-1, verdict: DOWN, within: 120}
  - clear: {kind: region, target: north}
  - wait-verdict: {cluster: north-1, verdict: HEALTHY, within: 120}
  - sleep: 11
  - command: [failback, region/north, --yes, --reason, the region is back]
expect:
  verdict: DOWN
  runs: 2
  state: done
  home: true
