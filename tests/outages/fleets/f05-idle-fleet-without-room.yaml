story: South fails most requests. North has no room for twice its replicas, and at 20 % load does not need them.
fleet: {regions: 2, headroom: 5, room: 1.5, ttl: 30}
span: 4
faults:
  - {kind: dependency, share: 0.8, in: [south]}
