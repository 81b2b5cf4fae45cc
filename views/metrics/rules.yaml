# Alert rules for what `drover metrics --listen` exports. Name this file under rule_files in prometheus.yml.
# They need Prometheus 2.42 or later. For an older one, remove the lines with keep_firing_for.
groups:
  - name: drover
    rules:
      # The coordinators decide what is a problem and how bad it is. These two rules pass that on, and obey `drover mute`.
      # keep_firing_for bridges an election, during which no problem of the fleet is known.
      - alert: DroverError
        expr: drover_problem{severity="error", muted="false"}
        for: 1m
        keep_firing_for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.kind }} {{ $labels.name }}: {{ $labels.code }}"
          runbook: "drover explain {{ $labels.kind }}/{{ $labels.name }}"
      - alert: DroverWarning
        expr: drover_problem{severity="warning", muted="false"}
        for: 5m
        keep_firing_for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.kind }} {{ $labels.name }}: {{ $labels.code }}"
          runbook: "drover explain {{ $labels.kind }}/{{ $labels.name }}"
      # After a single crash this problem ends before DroverWarning fires.
      - alert: DroverWorkloadRestarted
        expr: drover_problem{code="workload-restarted", muted="false"}
        keep_firing_for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.name }} has crashed, and is or was started again."
          runbook: "drover show {{ $labels.name }}"

      - alert: DroverUnreachable
        expr: drover_up == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No coordinator answers the exporter.
          runbook: drover status, with the exporter's key on the exporter's machine
      - alert: DroverExporterAbsent
        expr: absent(drover_up)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Prometheus gets no metrics from drover.
          runbook: check that the exporter runs, and that Prometheus reaches it

      # Trends, which no single look at the cluster shows.
      - alert: DroverLeaderUnstable
        expr: changes(drover_cluster_term[15m]) > 3
        labels: {severity: warning}
        annotations:
          summary: The coordinators held more than 3 elections in 15 minutes.
          runbook: drover status; check the coordinators' disks and the network between them
      - alert: DroverMigrationsRolledBack
        expr: increase(drover_migrations_ended_total{result="rolled_back"}[30m]) >= 3
        labels: {severity: warning}
        annotations:
          summary: At least 3 moves were rolled back in 30 minutes.
          runbook: drover list moves, then drover explain MOVE
      - alert: DroverBlackoutsOverBudget
        expr: increase(drover_migrations_over_budget_total[30m]) >= 3
        labels: {severity: warning}
        annotations:
          summary: At least 3 moves paused for longer than their budget in 30 minutes.
          runbook: drover list moves, then drover explain MOVE
      - alert: DroverDrillOverdue
        expr: time() - drover_drill_timestamp_seconds > 35 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The last drill of {{ $labels.workload }} is more than 35 days old."
          runbook: "drover drill {{ $labels.workload }}"
