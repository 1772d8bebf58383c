story: Every region fails at once. A monitoring fault is the more likely cause, so all automation freezes.
victim: north
steps:
  - wait-healthy
  - fault: {kind: data-plane, target: north}
  - fault: {kind: data-plane, target: south}
  - fault: {kind: data-plane, target: west}
  - wait-frozen: {within: 120}
  - sleep: 6
expect:
  verdict: DATA_PLANE_DOWN
  runs: 0
  frozen: true
  moved: []
