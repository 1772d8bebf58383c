# yaml-language-server: $schema=failover.schema.json
#
# Fleet-wide limits on automation, at their defaults for three regions. In a larger fleet, omit the first three: their defaults grow.
apiVersion: failover/v1alpha1
kind: Guards
metadata:
  name: guards
spec:
  regionsAtOnce: 1         # how many unhealthy regions may be failed over at the same time
  perHour: 1               # how many regions automation may fail over in an hour; recovered regions do not count
  perDay: 2
  changesPerSecond: 20     # limit for each cluster
  parallelPerCluster: 8
  rebalanceMoves: 50       # replicas that one rebalancing may move
