story: |
  GitHub, 21 October 2018. Maintenance cut the network between the East Coast hub and
  its primary datacenter for 43 seconds. Orchestrator, whose quorum was elsewhere,
  promoted databases on the West Coast while the old primaries held unreplicated writes.
  When the network came back, neither side could be discarded, and queries across the
  country were too slow for the applications. Recovery took 24 hours and 11 minutes.
does: |
  This fleet sets `confirm: 40s` to tolerate short partitions. A vantage reaches the region again before that
  time has passed, which resets the timer. Other regions are pre-scaled, and the extra replicas are removed
  later. No traffic moves, and there is only one writer. With the default of 30 s, traffic would move after 38
  s.
policy: {timing: balanced, confirm: 40}
timeline:
  - {at: 10, fault: region-isolated, of: [north], lasts: 43}
  - at: 50
    expect:
      verdicts: {north-a1: [ISOLATED, DOWN], north-b1: DOWN}
      runs: []
      changes-max: 6
expect:
  verdicts: {north: HEALTHY, south: HEALTHY, west: HEALTHY}
  runs: []
  changes-max: 12
  single-writer: north-a1
  records: {shop: [north-a1, north-b1, south-a1, south-b1, west-a1]}
