story: |
  OpenAI, 11 December 2024. A new telemetry service made every node of every large cluster
  send expensive requests at once, which overloaded the API servers. Clients noticed
  nothing for minutes, because DNS answers were still cached. Then service discovery,
  which needs the control plane, failed in one cluster after another. Without API servers
  the change could not be rolled back. The outage lasted 4 hours and 22 minutes.
does: |
  All API servers stop answering. The clusters still serve clients, so every region stays in DNS and nothing is
  evacuated. When one region's data plane fails too, its traffic moves to the other regions, because a DNS
  change needs no API server. Replacement replicas have to wait for an API server. A minute later, a region that
  took over traffic also fails. That would make two of three regions evacuated, so an operator must decide.
timeline:
  - {at: 5, fault: control-planes-all-down, lasts: 240}
  - at: 60
    expect:
      verdicts: {north: CONTROL_PLANE_DOWN, south: CONTROL_PLANE_DOWN, west: CONTROL_PLANE_DOWN}
      alerts: [control-plane-down]
      runs: []
      changes-max: 0
      records: {shop: [north-a1, north-b1, south-a1, south-b1, west-a1]}
  - {at: 65, fault: data-plane-500, of: [west-a1], lasts: 180}
  - at: 120
    expect:
      verdicts: {west: DOWN}
      refusals: [no-target]
      runs: [evacuation done]
      records: {shop: [north-a1, north-b1, south-a1, south-b1]}
  - {at: 125, fault: data-plane-500, of: [south-a1], lasts: 120}
  - {at: 130, fault: data-plane-500, of: [south-b1], lasts: 115}
  - at: 190
    expect:
      refusals: [regions-at-once]
      runs: [evacuation done]
      changes-max: 2
expect:
  verdicts: {north: HEALTHY, south: HEALTHY, west: HEALTHY}
  frozen: false
  runs: [evacuation done]
  changes-max: 2
  records: {shop: [north-a1, north-b1, south-a1, south-b1], ledger: [north-a1, north-b1, south-a1, south-b1]}
