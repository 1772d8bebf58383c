story: Half of one cluster's requests fail, so it gets more replicas and leaves DNS, and its clients return after the repair. Then a whole region is lost. Nobody types a command, and real HTTPS clients show the effect. This takes two minutes.
victim: north
lab:
  applications:
    - [shop, 1, 6]
steps:
  - wait-healthy
  - wait-clients: {served-by: [north-1, south-1, west-1], within: 60}

  - heading: "1. A partial failure: west-1 looks healthy, but half of its requests get HTTP 503."
  - fault: {kind: clients, target: west-1, share: 0.5}
  - wait-clients: {fail-in: [west-1], within: 60}
  - wait-clients: {served-by: [north-1, south-1], within: 120}

  - heading: "2. The return: clients go back once west-1 has passed its checks for a minute."
  - clear: {kind: clients, target: west-1}
  - wait-clients: {served-by: [north-1, south-1, west-1], within: 180}

  - heading: "3. A lost region: its clients and its replicas move to the other two."
  - fault: {kind: region, target: north}
  - wait-clients: {fail-in: [north-1], within: 60}
  - wait-run: {state: done, within: 120}
  - wait-verdict: {cluster: north-1, verdict: DOWN, within: 120}
  - wait-clients: {served-by: [south-1, west-1], within: 60}
expect:
  verdict: DOWN
  runs: 1
  state: done
  moved: [north-1]
