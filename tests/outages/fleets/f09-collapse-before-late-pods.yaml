story: West dies. The others run at 80 %, and collapse if its clients come before the new pods, which are 80 seconds late.
fleet: {headroom: 1.25, collapses: true, start_known: false}
span: 6
causes: 2
faults:
  - {kind: dead, in: [west]}
  - {kind: no-new-pods, until: 80}
