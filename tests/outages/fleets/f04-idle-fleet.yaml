story: South dies. North's autoscaler reports 20 % CPU, so north could take every client without waiting for slow pods.
fleet: {regions: 2, headroom: 5, autoscaler: 4, ttl: 30, start: 90}
span: 4
faults:
  - {kind: dead, in: [south]}
