story: A region fails while Route 53's API is down. Health checks created in advance remove the region from DNS answers, and its replicas start elsewhere. The DNS records are changed once the API is back.
victim: north
lab: {dns: [route53], weights: true, prepare: true}
steps:
  - wait-healthy
  - command: [dns, prepare, lab-test, --yes, --reason, in case the API is unreachable]
  - wait-run: {state: done, within: 120}
  - fault: {kind: dns-provider, target: route53, down: true}
  - sleep: 3
  - fault: {kind: region, target: north}
  - wait-unnamed: {domain: north, within: 120}
  - wait-run: {state: done, runs: 2, within: 120}
  - clear: {kind: dns-provider, target: route53}
  - wait-run: {state: done, records: 2, within: 120}
  - wait-verdict: {cluster: north-1, verdict: DOWN, within: 120}
  - clear: {kind: region, target: north}
  - wait-verdict: {cluster: north-1, verdict: HEALTHY, within: 120}
expect:
  verdict: DOWN
  runs: 2
  state: done
  moved: [north-1]
