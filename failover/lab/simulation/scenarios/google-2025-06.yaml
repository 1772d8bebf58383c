story: |
  Google Cloud, 12 June 2025. A policy with blank fields was written to the tables
  that Service Control reads, and was replicated to every region within seconds.
  The binary did not check for blank fields and crashed everywhere at once. On
  restart, all of its tasks queried the same store at the same moment. Most
  regions recovered in two hours; one took almost three because of that load.
does: |
  The policy file with blank fields is rejected as a whole, with one error for each field, and the previous
  policy stays active. A valid file that omits a region is accepted. That region's clusters are no longer
  monitored, but they have not failed, so nothing moves. A controller that restarts with this file warms up
  first, and changes nothing.
timeline:
  - {at: 5, fault: policy-blank, lasts: 40}
  - at: 20
    expect:
      problems: policy.yaml
      verdicts: {north: HEALTHY, south: HEALTHY, west: HEALTHY}
      runs: []
      changes-max: 0
  - {at: 60, fault: policy-without-a-region, of: [west], lasts: 120}
  - {at: 80, fault: controller-killed}
  - at: 170
    expect:
      acts: controller-2
      verdicts: {north: HEALTHY, south: HEALTHY}
      runs: []
      changes-max: 0
      records: {shop: [north-a1, north-b1, south-a1, south-b1, west-a1], ledger: [north-a1, north-b1, south-a1, south-b1, west-a1]}
expect:
  verdicts: {north: HEALTHY, south: HEALTHY, west: HEALTHY}
  problems: ""
  runs: []
  changes-max: 0
  single-writer: north-a1
