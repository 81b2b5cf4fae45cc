# Cases for promtool test rules. Each series has one value a minute.
rule_files: [rules.yaml]
tests:
  - name: short, muted and rare trouble wakes nobody
    interval: 1m
    input_series:
      - {series: drover_up, values: 1 1 0 1x20}
      - {series: 'drover_problem{severity="error", muted="true"}', values: 1x20}
      - {series: 'drover_problem{severity="warning", muted="false"}', values: 1 1 1 stale}
      - {series: drover_cluster_term, values: 1 2x20}
      - {series: 'drover_migrations_ended_total{result="done"}', values: 0+9x20}
      - {series: 'drover_migrations_ended_total{result="rolled_back"}', values: 0 1x20}
      - {series: drover_migrations_over_budget_total, values: 7 7 0 1x20}
      - {series: drover_drill_timestamp_seconds, values: 0x20}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 20m, exp_samples: []}

  - name: lasting trouble fires
    interval: 1m
    input_series:
      - {series: drover_up, values: 0x20}
      - {series: 'drover_problem{severity="error", muted="false", code="host-silent", kind="host", name="beta"}', values: 1x20}
      - {series: 'drover_problem{severity="warning", muted="false"}', values: 1x20}
      - {series: 'drover_problem{severity="warning", muted="false", code="workload-restarted"}', values: _x9 1x4}
      - {series: drover_cluster_term, values: 1+1x20}
      - {series: 'drover_migrations_ended_total{result="rolled_back"}', values: 0+1x20}
      - {series: drover_migrations_over_budget_total, values: 0+1x20}
      - {series: drover_drill_timestamp_seconds, values: -4000000x20}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="DroverError"}', value: 1}
          - {labels: '{alertname="DroverWarning"}', value: 1}
          - {labels: '{alertname="DroverWorkloadRestarted"}', value: 1}
          - {labels: '{alertname="DroverUnreachable"}', value: 1}
          - {labels: '{alertname="DroverLeaderUnstable"}', value: 1}
          - {labels: '{alertname="DroverMigrationsRolledBack"}', value: 1}
          - {labels: '{alertname="DroverBlackoutsOverBudget"}', value: 1}
          - {labels: '{alertname="DroverDrillOverdue"}', value: 1}
    alert_rule_test:
      - alertname: DroverError
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: critical, muted: "false", code: host-silent, kind: host, name: beta}
            exp_annotations: {summary: "host beta: host-silent", runbook: drover explain host/beta}

  - name: a missing exporter fires
    interval: 1m
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="DroverExporterAbsent"}', value: 1}]
