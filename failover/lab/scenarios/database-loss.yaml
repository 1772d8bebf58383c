story: A standby database stops replicating but reports no error. Then the writer's region fails. An operator promotes the standby database, which has every write up to the recovery point. The old writer is fenced when it returns.
victim: north
lab:
  database: true
steps:
  - wait-healthy
  - wait-copy: {within: 60}
  - fault: {kind: replication, target: south-1}
  - sleep: 3
  - fault: {kind: region, target: north}
  - clear: {kind: replication, target: south-1}
  - wait-finding: {code: no-writer, within: 120}
  - wait-run: {state: done, within: 120}
  - command: [database, promote, orders, --to, south-1, --accept-loss, --yes, --reason, north is lost]
  - wait-writers: {are: [south-1], within: 60}
  - clear: {kind: region, target: north}
  - wait-finding: {code: copy-diverged, within: 120}
  - wait-writers: {are: [south-1], within: 60}
expect:
  verdict: DOWN
  placed: {shop: {south-1: 18}}
