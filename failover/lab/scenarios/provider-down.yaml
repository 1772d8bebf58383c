story: A region fails while one of two DNS providers is down. The records at the working provider are changed, and a repair later updates the other provider.
victim: north
lab: {dns: [rfc2136, route53]}
steps:
  - wait-healthy
  - fault: {kind: dns-provider, target: route53}
  - sleep: 3
  - fault: {kind: region, target: north}
  - wait-run: {state: done, within: 120}
  - wait-verdict: {cluster: north-1, verdict: DOWN, within: 120}
  - clear: {kind: region, target: north}
  - wait-verdict: {cluster: north-1, verdict: HEALTHY, within: 120}
  - clear: {kind: dns-provider, target: route53}
  - sleep: 4
  - command: [dns, repair, lab-test-route53, --yes, --reason, its provider is back]
  - sleep: 2
expect:
  verdict: DOWN
  runs: 2
  state: done
  moved: [north-1]
