story: A region's data plane keeps failing and recovering. Traffic is moved away once, and the region is put in hold-down until it is stable.
victim: north
steps:
  - wait-healthy
  - fault: {kind: data-plane, target: north}
  - wait-run: {state: done, within: 120}
  - clear: {kind: data-plane, target: north}
  - wait-verdict: {cluster: north-1, verdict: HEALTHY, within: 120}
  - fault: {kind: data-plane, target: north}
  - wait-verdict: {cluster: north-1, verdict: DATA_PLANE_DOWN, within: 120}
  - clear: {kind: data-plane, target: north}
  - wait-verdict: {cluster: north-1, verdict: HEALTHY, within: 120}
expect:
  verdict: DATA_PLANE_DOWN
  runs: 1
  state: done
  moved: [north-1]
  held-down: north-1
