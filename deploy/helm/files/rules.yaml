# Alert rules for the metrics of `failover run --metrics`.
# `failover status` describes each condition and suggests the next command.
groups:
  - name: failover
    rules:
      # One alert for each page of an incident, kept over a change of leader. A controller that cannot write the journal
      # may not be the leader, so its condition counts too.
      - alert: FailoverPage
        expr: >-
          max by (code, subject) (max_over_time(failover_page[1m])
          or failover_condition{code="journal", severity="page"}) == 1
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
      # A dead controller reports no conditions. A standby controller that knows of a leader also counts, because each cluster's
      # Prometheus may see only its own controller. The alert fires after a minute without a leader, or after 30 s if another
      # gap came just before, so that repeated crashes or freezes cannot delay the page.
      - alert: FailoverNoActingController
        expr: >-
          absent(failover_acting == 1 or failover_leader_known == 1)
          and count_over_time(absent(failover_acting == 1 or failover_leader_known == 1)[2m:5s]) > 6
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "failover: no controller is the leader"
          description: See runbooks/controller-dead.md.
