story: The leader is frozen just before it sends its DNS changes, and a standby controller finishes the evacuation. The former leader then resumes and sends the changes. The fence at each DNS provider rejects them.
victim: north
lab:
  dns: [rfc2136, route53, clouddns]
  ready_s: 4.0
  standby: true
  timing: {lease: 6s, leaseRenew: 2s, leaseMargin: 2s}
steps:
  - wait-healthy
  - fault: {kind: region, target: north}
  - wait-asleep: {within: 120}
  - start-standby
  - wait-run: {state: done, within: 120}
  - thaw-controller
  - sleep: 8
  - wait-verdict: {cluster: north-1, verdict: DOWN, within: 120}
expect:
  verdict: DOWN
  runs: 1
  state: done
  moved: [north-1]
  resumed: true
  fenced: true
