apiVersion: failover/v1alpha1
kind: Schedule
metadata:
  name: every-minute
spec:
  cron: '* * * * *'
  job: report
---
apiVersion: failover/v1alpha1
kind: Schedule
metadata:
  name: could-we-fail-over
spec:
  cron: '*/10 * * * *'
  job: survivability
---
apiVersion: failover/v1alpha1
kind: Schedule
metadata:
  name: check
spec:
  cron: '*/2 * * * *'
  job: validate
---
apiVersion: failover/v1alpha1
kind: Schedule
metadata:
  name: drill
spec:
  cron: 0 10 1 * *
  job: drain
  domain: region/west
  reason: drill
  suspended: true
