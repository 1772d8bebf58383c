story: A region fails, and the others lack the capacity for all replicas. The thumbnails application sheds only as many replicas as the shop needs, and gets them back after the failback.
victim: north
lab:
  nodes: 1
  node: {cpu: "32", memory: 128Gi, pods: "18"}
  applications:
    - [shop, 1, 24, auto, {policy: {tier: 1, traffic: after-capacity, onShortage: shed, load: {utilisation: 100}, survives: region}}]
    - [thumbnails, 1, 24, auto, {policy: {tier: 9, traffic: after-capacity, onShortage: partial}}]
steps:
  - wait-healthy
  - fault: {kind: region, target: north}
  - wait-run: {state: done, within: 120}
  - wait-placed: {shop: {rest: 24}, thumbnails: {rest: 12}, within: 120}
  - wait-verdict: {cluster: north-1, verdict: DOWN, within: 120}
  - clear: {kind: region, target: north}
  - wait-verdict: {cluster: north-1, verdict: HEALTHY, within: 120}
  - sleep: 11
  - command: [failback, region/north, --yes, --reason, the region is back]
  - wait-placed: {thumbnails: {rest: 24}, within: 120}
expect:
  verdict: DOWN
  runs: 3 # the evacuation, a sync that returns what was shed for the fleet's headroom, and the failback
  state: done
  home: true
