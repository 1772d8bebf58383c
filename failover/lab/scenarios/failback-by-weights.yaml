story: A region fails, with weighted records at Route 53 and Cloud DNS. The failback returns its traffic in stages of 10, 50 and 100 % of its share.
victim: north
lab: {dns: [route53, clouddns], weights: true}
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
  shares: [3, 17, 33]
