story: South is gone for four minutes. North runs at 80 %, has room for only half as many pods again, and collapses under all clients.
fleet: {regions: 2, headroom: 1.25, room: 1.5, collapses: true}
span: 15
faults:
  - {kind: dead, in: [south], until: 240}
