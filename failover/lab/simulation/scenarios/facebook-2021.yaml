story: |
  Facebook, 4 October 2021. A command took down the company's backbone. Every DNS
  site found that it could not reach the datacenters, declared itself unhealthy and
  withdrew its routes. That is correct for one site, but catastrophic for all at
  once. DNS names stopped resolving everywhere although the servers were running,
  and the repair tools needed the failed network. Recovery took about six hours.
does: |
  The controller loses its own network, so it reaches no cluster and receives no reports. That is not evidence
  that a region has failed: no cluster is declared down, nothing moves, and DNS is unchanged. One region really
  fails during this time. It is evacuated once the network is back and the failure detectors have warmed up.
timeline:
  - {at: 5, fault: own-network-gone, lasts: 90}
  - {at: 30, fault: region-killed, of: [west], lasts: 200}
  - at: 90
    expect:
      verdicts: {north: UNKNOWN, south: UNKNOWN, west: UNKNOWN}
      runs: []
      changes-max: 0
      records: {shop: [north-a1, north-b1, south-a1, south-b1, west-a1]}
  - at: 200
    expect:
      verdicts: {west: DOWN, north: HEALTHY, south: HEALTHY}
      runs: [evacuation done]
      records: {shop: [north-a1, north-b1, south-a1, south-b1], ledger: [north-a1, north-b1, south-a1, south-b1]}
expect:
  verdicts: {west: HEALTHY}
  runs: [evacuation done]
  single-writer: north-a1
  records: {shop: [north-a1, north-b1, south-a1, south-b1]}
