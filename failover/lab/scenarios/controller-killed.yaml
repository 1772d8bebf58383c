story: The controller is killed during an evacuation. A new controller finishes the same run.
victim: north
lab: {ready_s: 4.0}
steps:
  - wait-healthy
  - fault: {kind: region, target: north}
  - wait-run: {state: running, within: 120}
  - kill-controller
  - start-controller
  - wait-run: {state: done, within: 120}
  - wait-verdict: {cluster: north-1, verdict: DOWN, within: 120}
expect:
  verdict: DOWN
  runs: 1
  state: done
  moved: [north-1]
  resumed: true
