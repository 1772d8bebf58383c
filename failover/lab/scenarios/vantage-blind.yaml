story: One vantage cannot reach a region that all other vantages still reach. Nothing moves.
victim: north
steps:
  - wait-healthy
  - fault: {kind: path, target: "elsewhere:north"}
  - sleep: 10
expect:
  verdict: HEALTHY
  runs: 0
  moved: []
