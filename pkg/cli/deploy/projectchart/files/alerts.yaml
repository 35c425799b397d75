# The alert rules of one project. The chart replaces NAMESPACE and PROJECT, and puts the rules into a PrometheusRule or
# a ConfigMap. They need the labels namespace and pod on the sidecars' metrics.
groups:
  - name: dapr-project-NAMESPACE
    rules:
      - alert: DaprProjectDatabaseDown
        expr: min by (namespace) (dapr_component_server_up{namespace="NAMESPACE",server="postgres"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Sidecars of PROJECT cannot reach PostgreSQL, so state, actors and workflows have stopped.
          description: Run "dapr doctor -k -n NAMESPACE".
      - alert: DaprProjectBrokerDown
        expr: min by (namespace) (dapr_component_server_up{namespace="NAMESPACE",server="redis"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Sidecars of PROJECT cannot reach Redis, so events are neither published nor delivered.
          description: Run "dapr doctor -k -n NAMESPACE".
      - alert: DaprProjectDatabaseEmpty
        expr: max by (namespace, component) (dapr_component_server_table_missing{namespace="NAMESPACE",server="postgres"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: PostgreSQL has lost the table of the component {{ $labels.component }} of PROJECT.
          description: Restore a backup. A sidecar that restarts creates an empty table, which ends this alert but not the loss.
      - alert: DaprProjectBrokerEmpty
        expr: max by (namespace, component) (dapr_component_server_table_missing{namespace="NAMESPACE",server="redis"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Redis has lost a topic of the component {{ $labels.component }} of PROJECT, with its waiting events.
          description: Publish them again if you can, and restart the apps. A restore would also set all state back.
      - alert: DaprProjectBrokerFillingUp
        expr: max by (namespace) (dapr_component_server_memory_used_ratio{namespace="NAMESPACE",server="redis"}) > 0.85
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The Redis of PROJECT uses {{ $value | humanizePercentage }} of its maxmemory, at which it refuses writes.
          description: Raise redis.maxMemory, or find the largest backlog with "dapr topics -k -n NAMESPACE".
      - alert: DaprProjectBacklogOld
        expr: max by (namespace, app_id, component, topic) (dapr_component_pubsub_backlog_age_seconds{namespace="NAMESPACE"}) > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: An event of the topic {{ $labels.topic }} has waited {{ $value | humanizeDuration }} for {{ $labels.namespace }}/{{ $labels.app_id }}.
          description: The app fails on it, or is too slow. "dapr topics -k -n NAMESPACE -a {{ $labels.app_id }}" shows the backlog.

      # The control plane's chart has the next two for all namespaces.
      - alert: DaprProjectWorkflowsStalled
        expr: sum by (namespace, app_id, workflow_name, reason) (dapr_runtime_workflow_stalled_instances{namespace="NAMESPACE"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Workflow {{ $labels.workflow_name }} of {{ $labels.namespace }}/{{ $labels.app_id }} has {{ $value }} stalled instances ({{ $labels.reason }}).
          description: They go on when the cause is removed. "dapr workflow list -k -n {{ $labels.namespace }} -a {{ $labels.app_id }}" shows them.
      # The counter appears with the first dead letter, which increase() alone would miss.
      - alert: DaprProjectDeadLetters
        expr: >-
          sum by (namespace, app_id, component, topic) (
          (dapr_component_pubsub_dead_letter_count{namespace="NAMESPACE"} unless last_over_time(dapr_component_pubsub_dead_letter_count{namespace="NAMESPACE"}[1h] offset 15m))
          or increase(dapr_component_pubsub_dead_letter_count{namespace="NAMESPACE"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: App {{ $labels.namespace }}/{{ $labels.app_id }} has given up events of the topic {{ $labels.topic }} in {{ $labels.component }}.
          description: The sidecar's log has the reason. "dapr topics -k -n {{ $labels.namespace }} -a {{ $labels.app_id }}" shows the dead letters.

      # The others need the metrics of the kubelet or of kube-state-metrics.
      # This one also fires if no sidecar runs, or if only the apps' own databases are on the server.
      - alert: DaprProjectServerNotReady
        expr: max by (namespace, statefulset) (kube_statefulset_status_replicas_ready{namespace="NAMESPACE",statefulset=~"PROJECT-(postgres|redis)"}) == 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: The server {{ $labels.statefulset }} has no ready pod.
          description: Run "dapr doctor -k -n NAMESPACE".
      - alert: DaprProjectVolumeFillingUp
        expr: >-
          max by (namespace, persistentvolumeclaim) (
          kubelet_volume_stats_used_bytes{namespace="NAMESPACE",persistentvolumeclaim=~"data-PROJECT-(postgres|redis)-0"}
          / (kubelet_volume_stats_used_bytes{namespace="NAMESPACE"} + kubelet_volume_stats_available_bytes{namespace="NAMESPACE"})) > 0.85
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The volume {{ $labels.persistentvolumeclaim }} is {{ $value | humanizePercentage }} full, and its server stops when it is full.
          description: Raise postgres.size or redis.size, and deploy.
      - alert: DaprProjectVolumeReplaced
        expr: >-
          count by (namespace, persistentvolumeclaim) (group by (namespace, persistentvolumeclaim, volumename) (
          last_over_time(kube_persistentvolumeclaim_info{namespace="NAMESPACE",persistentvolumeclaim=~"data-PROJECT-(postgres|redis)-0",volumename!=""}[6h]))) > 1
        labels: {severity: critical}
        annotations:
          summary: The claim {{ $labels.persistentvolumeclaim }} has got another volume in the last six hours.
          description: Its data is gone, unless you have restored a snapshot or a backup. Run "dapr doctor -k -n NAMESPACE".
      # It finds a run that has not succeeded, a run that has not begun, and a suspended schedule.
      - alert: DaprProjectBackupOverdue
        expr: >-
          group by (namespace) (
          max by (namespace) (kube_cronjob_status_last_schedule_time{namespace="NAMESPACE",cronjob="PROJECT-backup"})
          unless max by (namespace) (kube_cronjob_status_last_successful_time{namespace="NAMESPACE",cronjob="PROJECT-backup"})
          >= max by (namespace) (kube_cronjob_status_last_schedule_time{namespace="NAMESPACE",cronjob="PROJECT-backup"})
          or max by (namespace) (kube_cronjob_next_schedule_time{namespace="NAMESPACE",cronjob="PROJECT-backup"}) < time()
          or max by (namespace) (kube_cronjob_spec_suspend{namespace="NAMESPACE",cronjob="PROJECT-backup"}) == 1)
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: The backups of PROJECT fail, or do not run.
          description: Run "dapr doctor -k -n NAMESPACE".
