story: |
  Dyn, 21 October 2016. A botnet flooded the name servers of one DNS provider
  in waves. DNS names hosted only at Dyn did not resolve for hours on two
  continents, although the servers behind them were running. DNS names with a
  second provider kept working. Customers who relied on Dyn alone could not
  change their records either, because the provider itself was down.
does: |
  All name servers of the zone stop answering, and a region fails. Replacement replicas start at once, because
  they do not depend on DNS. Unreadable record sets count as unknown, not as empty, so the DNS changes wait and
  `status` shows why. Between two waves, a run sends a DNS change and gets no answer. The controller reads the
  records back and retries, so nothing is left half changed. The same run finishes when the provider is back.
  (For a zone at two providers, see the lab scenario `provider-down`.)
seed: 5
timeline:
  - {at: 5, fault: dns-provider-gone, lasts: 70}
  - {at: 15, fault: region-killed, of: [west], lasts: 250}
  - at: 70
    expect:
      verdicts: {west: DOWN}
      refusals: [zone-unreadable]
      runs: [steering done, evacuation done]
      ready-min: {shop: 20, ledger: 20}
      changes-max: 8
  - {at: 74, fault: dns-provider-gone-at-next-change, lasts: 60}
  - at: 130
    expect:
      runs: [steering done, evacuation done, evacuation running]
      waits: tries again
      ready-min: {shop: 20, ledger: 20}
      changes-max: 8
  - at: 170
    expect:
      runs: [steering done, evacuation done, evacuation done]
      said: [all name servers fail before controller-1 sends]
expect:
  runs: [steering done, evacuation done, evacuation done]
  records: {shop: [north-a1, north-b1, south-a1, south-b1], ledger: [north-a1, north-b1, south-a1, south-b1]}
  ready-min: {shop: 20, ledger: 20}
