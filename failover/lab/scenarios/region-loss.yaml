story: A region fails. Its address leaves DNS within seconds, and its replicas start in other regions. The scenario ends when the region is healthy again, before its clients return.
victim: north
lab:
  applications:
    - [shop, 3, 6]
    - [ledger, 1, 6]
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
