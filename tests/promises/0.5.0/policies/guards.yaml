apiVersion: failover/v1alpha1
kind: Guards
metadata:
  name: guards
spec:
  perHour: 20
  perDay: 40
  rebalanceMoves: 60
