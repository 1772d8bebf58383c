story: A drill drains a region, waits, and fails back, while vantages send test requests to the applications' DNS names. The report is one HTML file.
victim: north
lab:
  drill: {domains: [region/north], how: region, hold: 10s}
  applications:
    - [shop, 3, 6, auto, {policy: {rto: 3m}}]
    - [ledger, 1, 6, auto, {policy: {rto: 5m}}]
steps:
  - wait-healthy
  - command: [drill, run, monthly, --yes, --reason, the proof for this month]
  - write-report
expect:
  verdict: HEALTHY
  drill: passed
  runs: 2
  state: done
  home: true
