story: |
  AWS, 20 October 2025. Two workers applied DNS plans for one database endpoint.
  One worker was delayed so long after its staleness check that it wrote an old
  plan over a newer one. The other worker's clean-up then deleted that old plan,
  and with it every address of the endpoint. The empty DNS record had to be
  repaired by hand, and us-east-1 was impaired for about fifteen hours.
does: |
  Two old plans arrive late. First, a DNS update is delayed until a failback has published a newer plan. Every
  update atomically checks the fence record, which holds the epoch and the plan, so the late update is rejected
  although the addresses look unchanged. Then the leader is frozen for longer than its lease, after it has
  journaled an update but before it sends it. A new leader finishes the run. When the former leader resumes, its
  time limit for sending has expired. There is no clean-up step, and no record set becomes empty.
policy: {per-hour: 4, per-day: 8}
seed: 4
timeline:
  - {at: 1, fault: next-update-held-back, lasts: 230}
  - {at: 5, fault: region-killed, of: [west], lasts: 90}
  - at: 60
    expect:
      runs: [evacuation done]
      said: [is delayed]
      records: {shop: [north-a1, north-b1, south-a1, south-b1], ledger: [north-a1, north-b1, south-a1, south-b1]}
  - {at: 205, command: {verb: start, kind: failback, domain: region/west, reason: the region is back}}
  - at: 230
    expect:
      runs: [evacuation done, failback done]
      records: {shop: [north-a1, north-b1, south-a1, south-b1, west-a1], ledger: [north-a1, north-b1, south-a1, south-b1, west-a1]}
  - at: 240
    expect:
      said: ["arrives and is refused: the zone has changed: the fence"]
      records: {shop: [north-a1, north-b1, south-a1, south-b1, west-a1], ledger: [north-a1, north-b1, south-a1, south-b1, west-a1]}
  - {at: 250, fault: controller-frozen-at-its-next-dns-change, lasts: 120}
  - {at: 252, fault: two-controllers}
  - {at: 255, fault: region-killed, of: [south], lasts: 160}
  - at: 365
    expect:
      acts: controller-2
      said: [controller-1 is frozen before it sends]
      records: {shop: [north-a1, north-b1, west-a1], ledger: [north-a1, north-b1, west-a1]}
expect:
  runs: [evacuation done, failback done, evacuation done, evacuation done]
  acts: controller-2
  records: {shop: [north-a1, north-b1, west-a1], ledger: [north-a1, north-b1, west-a1]}
  ready-min: {shop: 20, ledger: 20}
