story: |
  Cloudflare, 12 June 2025. Workers KV kept its central data store at one provider.
  When that provider failed, the services that keep configuration, identity and
  assets in KV failed for two and a half hours, while the network that serves
  clients kept running. A control plane was lost together with its data, so
  dependent services could not be changed and could not recover by themselves.
does: |
  The controller's machine and its whole journal are lost, and a new controller starts with an empty state.
  Clients are unaffected. The vantages remember a longer journal, and the fences carry a later epoch, so the
  controller knows that history is missing. While the journal is unverified, the controller changes nothing,
  even when a region fails. After an operator runs `failover resume`, the controller evacuates that region,
  using an epoch above all earlier ones.
policy: {per-hour: 4, per-day: 8}
seed: 2
timeline:
  - {at: 2, fault: region-killed, of: [west], lasts: 60}
  - at: 60
    expect: {runs: [evacuation done]}
  - {at: 100, fault: state-lost}
  - at: 150
    expect:
      acts: controller-2
      doubt: a fence carries epoch 1
      changes-max: 10
      verdicts: {north: HEALTHY, south: HEALTHY, west: HEALTHY}
  - {at: 160, fault: region-killed, of: [south], lasts: 200}
  - at: 240
    expect:
      verdicts: {south: DOWN}
      runs: []
      changes-max: 10
      refusals: [doubt]
      records: {shop: [north-a1, north-b1, south-a1, south-b1]}
  - {at: 250, command: {verb: resume}}
expect:
  doubt: ""
  runs: [evacuation done]
  ready-min: {shop: 12, ledger: 12}
  single-writer: north-a1
