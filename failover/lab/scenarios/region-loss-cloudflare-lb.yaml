story: A region behind a Cloudflare load balancer fails and recovers. Its pool, which is also the fallback pool, is removed from the load balancer. The failback restores the original settings.
victim: north
lab:
  dns: [cloudflare-lb]
  steer: true
  applications: [[shop, 3, 6, auto]]
steps:
  - wait-healthy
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
