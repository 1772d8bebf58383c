story: During a drill, an application fails in a region that took over its traffic. Only the test requests to its DNS name detect this. The drill stops and fails back.
victim: south
lab:
  drill: {domains: [region/north], how: region, hold: 10m}
  applications: [[shop, 1, 6, recommend, {policy: {rto: 3m}}]]
steps:
  - wait-healthy
  - start-command: [drill, run, monthly, --yes]
  - wait-unnamed: {domain: north, within: 120}
  - fault: {kind: clients, target: south}
  - wait-command: {exit: 5}
  - write-report
expect:
  verdict: HEALTHY
  drill: stopped
  runs: 2
  home: true
