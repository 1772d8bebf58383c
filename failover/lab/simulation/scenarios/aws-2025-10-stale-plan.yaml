story: |
  AWS, 20 October 2025. Two workers applied DNS plans for one database endpoint. One was
  delayed for so long that its old plan was written after a newer one, because its check
  for staleness was itself out of date by then; the other worker's clean-up then deleted
  that old plan, and with it every address of the endpoint. The record was empty, and
  nothing could repair it but people: us-east-1 was impaired for some fifteen hours.
does: |
  Two old plans arrive late. First, an update is delayed until a failback has published a newer plan. The fence with
  epoch and plan is compared in the same atomic change, so the update is refused although the addresses look
  unchanged. Then a controller is frozen between its intent and its update for longer than its lease. Its successor
  finishes the run, and the frozen one wakes up with an expired permit. Nothing is ever cleaned up, and no record set
  becomes empty.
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
