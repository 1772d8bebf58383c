story: West dies. The others run at 80 %, cannot add a pod, and collapse if they get its clients.
fleet: {headroom: 1.25, collapses: true, start_known: false}
span: 6
causes: 2
faults:
  - {kind: dead, in: [west]}
  - {kind: full}
