story: The cheapest region fails, and the next cheapest takes over. After the failback, a rebalancing moves a quarter of the others' replicas to the cheapest region.
victim: north
lab:
  prices: {north: 0.01, south: 0.03, west: 0.05}
  applications:
    - [shop, 1, 12, auto, {workload: {strategy: cost}, policy: {load: {utilisation: 30}}}]
steps:
  - wait-healthy
  - fault: {kind: region, target: north}
  - wait-run: {state: done, within: 120}
  - wait-placed: {shop: {south-1: 8, west-1: 4}, within: 120}
  - wait-verdict: {cluster: north-1, verdict: DOWN, within: 120}
  - clear: {kind: region, target: north}
  - wait-verdict: {cluster: north-1, verdict: HEALTHY, within: 120}
  - sleep: 11
  - command: [failback, region/north, --yes, --reason, the cheap region is back]
  - wait-placed: {shop: {north-1: 4, south-1: 4, west-1: 4}, within: 120}
  - command: [rebalance, --yes, --reason, it is cheaper there]
expect:
  verdict: DOWN
  runs: 3
  state: done
  placed: {shop: {north-1: 6, rest: 6}}
