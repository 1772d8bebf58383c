story: A region is away for 200 seconds. Replicas run at 90 % of their limit, and no cluster has room for more.
headroom: 1.1
causes: 2
faults:
  - {kind: dead, in: [west], until: 200}
  - {kind: full}
