story: |
  AWS, the same day. The network load balancers' health checks met hosts
  whose network was not yet set up: the same nodes failed one check and
  passed the next. Each time they were taken out of DNS and put back,
  capacity vanished in step, and the checking system itself slowed down under
  the churn. Engineers ended it by switching automatic failover off by hand.
does: |
  A region goes up and down. It recovers each time before its evacuation is confirmed, so it stays
  in DNS; replicas are prepared elsewhere meanwhile. The changes put it on hold-down: it is no target until it has been stable. When it finally fails for good,
  it is evacuated once. When it flaps again on its return, nothing moves back: a failback needs a person and a stable
  region.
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
