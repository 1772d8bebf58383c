story: |
  AWS, 20 October 2025. Network load balancers ran health checks on hosts
  whose network was not yet set up, so the same nodes failed one check and
  passed the next. The nodes were repeatedly removed from DNS and added
  again. Each removal cost capacity, and the churn slowed down the health
  check system itself. Engineers ended this by disabling automatic failover.
does: |
  A region fails repeatedly, but recovers each time before the outage is confirmed. It stays in DNS, while other
  regions are pre-scaled. The flapping puts the region in hold-down: nothing is moved to it until it is stable.
  When a failure finally lasts, the region is evacuated once. It flaps again while recovering, and nothing moves
  back: a failback requires an operator and a stable region.
seed: 3
timeline:
  - {at: 5, fault: region-killed, of: [south], lasts: 17}
  - {at: 52, fault: region-killed, of: [south], lasts: 17}
  - {at: 99, fault: region-killed, of: [south], lasts: 17}
  - at: 116
    expect:
      runs: []
      changes-max: 6
      records: {shop: [north-a1, north-b1, south-a1, south-b1, west-a1], ledger: [north-a1, north-b1, south-a1, south-b1, west-a1]}
      alerts: [held-down]
  - {at: 170, fault: region-killed, of: [south], lasts: 50}
  - at: 215
    expect:
      runs: [evacuation done]
      records: {shop: [north-a1, north-b1, west-a1], ledger: [north-a1, north-b1, west-a1]}
  - {at: 220, fault: region-flapping, of: [south], lasts: 90}
  - at: 312
    expect:
      runs: [evacuation done]
      changes-max: 21
      records: {shop: [north-a1, north-b1, west-a1], ledger: [north-a1, north-b1, west-a1]}
  - {at: 313, command: {verb: start, kind: failback, domain: region/south, reason: too soon}}
expect:
  verdicts: {north: HEALTHY, south: HEALTHY, west: HEALTHY}
  runs: [evacuation done]
  said: ["person start", "not-stable"]
  unsaid: [(failback of region/south)]
  ready-min: {shop: 20, ledger: 20}
