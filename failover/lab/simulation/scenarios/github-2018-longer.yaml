story: |
  GitHub, 21 October 2018, but with a longer partition. The primary datacenter is
  cut off for two minutes. It keeps running, and holds writes that exist nowhere
  else. The real incident took 24 hours and raised these questions: What is safe to
  start elsewhere while the old primary may still be writing? What runs twice when
  the network is back? How do you fail back without losing either side's writes?
does: |
  Traffic moves to the other regions once their replicas are ready. Nothing is changed in the unreachable
  region. The cluster with the single writer still sends heartbeats, so it is ISOLATED and may still be running.
  Automation refuses to move the writer and says why, but moves the rest of that application. When the region is
  back, nothing is deleted, and duplicate replicas are reported. Once the region is stable, an operator fails
  back in stages.
policy: {per-hour: 4, per-day: 8}
timeline:
  - {at: 10, fault: region-isolated, of: [north], lasts: 120}
  - at: 110
    expect:
      verdicts: {north-a1: ISOLATED, north-b1: DOWN}
      runs: [evacuation done, steering done]
      refusals: [single-writer]
      records: {shop: [south-a1, south-b1, west-a1], ledger: [south-a1, south-b1, west-a1]}
      single-writer: north-a1
      ready-min: {shop: 20, ledger: 16}
      changes-max: 12
  - at: 190
    expect:
      verdicts: {north: HEALTHY}
      records: {shop: [south-a1, south-b1, west-a1], ledger: [south-a1, south-b1, west-a1]}
      duplicates: [north-a1, north-b1]
      single-writer: north-a1
  - {at: 240, command: {verb: start, kind: failback, domain: region/north, reason: the path is back}}
expect:
  verdicts: {north: HEALTHY, south: HEALTHY, west: HEALTHY}
  records: {shop: [north-a1, north-b1, south-a1, south-b1, west-a1], ledger: [north-a1, north-b1, south-a1, south-b1, west-a1]}
  single-writer: north-a1
  duplicates: []
