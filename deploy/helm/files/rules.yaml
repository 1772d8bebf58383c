# Alert rules for the metrics of `failover run --metrics`.
# `failover status` has the sentence and the next command of each condition.
groups:
  - name: failover
    rules:
      - alert: FailoverPage
        expr: max by (code, subject) (failover_condition{severity="page"}) == 1
        labels: {severity: page}
        annotations:
          summary: "failover: {{ $labels.code }} {{ $labels.subject }}"
          description: Run `failover status`.
      - alert: FailoverWarning
        expr: max by (code, subject) (failover_condition{severity="warn"}) == 1
        for: 10m
        labels: {severity: warn}
        annotations:
          summary: "failover: {{ $labels.code }} {{ $labels.subject }}"
          description: Run `failover status`.
      # A dead controller announces no condition. A standby that knows of an acting one speaks for it: each cluster's
      # Prometheus may see its own controller only. It fires after a minute without a controller, or after 30 s if there was
      # another such gap just before: a controller that dies or freezes again and again must not put the page off.
      - alert: FailoverNoActingController
        expr: >-
          absent(failover_acting == 1 or failover_leader_known == 1)
          and count_over_time(absent(failover_acting == 1 or failover_leader_known == 1)[2m:5s]) > 6
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "failover: no controller is the leader"
          description: See runbooks/controller-dead.md.
