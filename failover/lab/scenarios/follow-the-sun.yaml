story: Day begins in the west, and a time window raises that region's weight. Replicas are added there before any are removed elsewhere.
victim: west
lab:
  applications:
    - [shop, 1, 12, auto, {window: {region/west: 4}, policy: {load: {utilisation: 30}}}]
    - [ledger, 1, 6]
steps:
  - wait-healthy
  - wait-run: {state: done, within: 240}
expect:
  runs: 1
  state: done
  placed: {shop: {west-1: 6, rest: 6}, ledger: {rest: 6}}
