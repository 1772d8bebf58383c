# Alert rules for the metrics of `failover run --metrics`.
# `failover status` describes each condition and suggests the next command.
groups:
  - name: failover
    interval: 5s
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
      # A standby controller that knows of a leader also counts, because each cluster's Prometheus may see only its own
      # controller. This is recorded so that the time in which Prometheus did not run counts as no gap.
      - record: failover:no_leader
        expr: absent(failover_acting == 1 or failover_leader_known == 1) or vector(0)
      # A dead controller reports no conditions. Gaps add up, so that repeated crashes or freezes cannot delay the page.
      # If the leader was about to page for an outage, a gap may last only as long as a standby needs to take over.
      - alert: FailoverNoActingController
        expr: >-
          failover:no_leader == 1 and (
            sum_over_time(failover:no_leader[2m:1s]) > 60
            or sum_over_time(failover:no_leader[2m:1s]) > 15 and on () (
              max_over_time(failover_application_service{state="failing"}[1m]) == 1
              or max_over_time(failover_condition{code="not-judged", subject!=""}[1m]) == 1)
            unless on () max_over_time(failover_page[1m]) == 1)
        labels: {severity: page}
        annotations:
          summary: "failover: no controller is the leader"
          description: See runbooks/controller-dead.md.
