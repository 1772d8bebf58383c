story: A region fails and recovers while Route 53's API and ARC's endpoint in us-east-1 are down. The region's routing control is turned off, and the failback restores the original settings.
victim: north
lab:
  dns: [arc]
  steer: true
  applications: [[shop, 3, 6, auto]]
steps:
  - wait-healthy
  - fault: {kind: dns-provider, target: arc, us_east_1: true}
  - fault: {kind: region, target: north}
  - wait-run: {state: done, within: 120}
  - wait-unnamed: {domain: north, within: 30}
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
