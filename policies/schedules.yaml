# yaml-language-server: $schema=failover.schema.json
#
# Scheduled jobs. `failover status` shows each job's result. No job starts while automation is paused or a run is under way.
apiVersion: failover/v1alpha1
kind: Schedule
metadata:
  name: nightly-check
spec:
  cron: "15 3 * * *"
  timezone: Europe/Berlin
  jitter: 5m
  job: validate            # checks the permissions in every cluster and zone, as `failover validate --live` does
---
apiVersion: failover/v1alpha1
kind: Schedule
metadata:
  name: monthly-maintenance
spec:
  cron: "0 10 1 * *"
  timezone: UTC
  job: drain
  domain: cluster/west-2
  reason: monthly maintenance
  suspended: true          # delete this line to enable the job
---
# Would the fleet survive the loss of any region? The controller checks every 30 minutes by default; this job checks more often.
apiVersion: failover/v1alpha1
kind: Schedule
metadata:
  name: could-we-fail-over
spec:
  cron: "*/10 * * * *"
  job: survivability
