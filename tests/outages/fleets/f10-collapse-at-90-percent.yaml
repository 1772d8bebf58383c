story: West dies. The others run at 90 %, so even its first clients collapse them before new pods have started.
fleet: {headroom: 1.1, start: 45, collapses: true}
span: 6
causes: 2
faults:
  - {kind: dead, in: [west]}
