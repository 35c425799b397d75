# Alert rules for Prometheus. With alerts.enabled, the chart puts them into a PrometheusRule, with the namespace of
# the release, and without the groups of services that it does not install. The file also works as it is, for a
# control plane in any namespace, if your scrape configuration sets the labels namespace and pod.
groups:
  # A service that is down has no series, so its alert takes the namespace from the series of the last day. The labels
  # then stay the same while a pod is in a crash loop, which would otherwise restart the wait of "for".
  - name: dapr-operator
    rules:
      - alert: DaprOperatorDown
        expr: >-
          group by (namespace, control_plane) (last_over_time(dapr_control_plane_ready{namespace=~".+", control_plane="operator"}[1d]))
          unless on (namespace) dapr_control_plane_ready{namespace=~".+", control_plane="operator"} == 1
          or absent_over_time(dapr_control_plane_ready{namespace=~".+", control_plane="operator"}[1d])
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The operator is down, so new sidecars cannot start, and running ones get no changes of resources.
          description: It has no pod, none is ready, or Prometheus cannot scrape them. Run "dapr doctor -k".
      - alert: DaprOperatorHasNoLeader
        expr: max by (namespace) (dapr_operator_leader{namespace=~".+"}) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: No replica of the operator holds the lease, so new apps get no Service, and other apps cannot call them.
          description: The API server is slow or refuses the lease. Read "kubectl logs -n {{ $labels.namespace }} deployment/dapr-operator".

  - name: dapr-injector
    rules:
      - alert: DaprInjectorDown
        expr: >-
          group by (namespace, control_plane) (last_over_time(dapr_control_plane_ready{namespace=~".+", control_plane="injector"}[1d]))
          unless on (namespace) dapr_control_plane_ready{namespace=~".+", control_plane="injector"} == 1
          or absent_over_time(dapr_control_plane_ready{namespace=~".+", control_plane="injector"}[1d])
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The injector is down, so new pods start without a sidecar, or are rejected.
          description: It has no pod, none is ready, or Prometheus cannot scrape them. Run "dapr doctor -k".

  - name: dapr-sentry
    rules:
      - alert: DaprSentryDown
        expr: >-
          group by (namespace, control_plane) (last_over_time(dapr_control_plane_ready{namespace=~".+", control_plane="sentry"}[1d]))
          unless on (namespace) dapr_control_plane_ready{namespace=~".+", control_plane="sentry"} == 1
          or absent_over_time(dapr_control_plane_ready{namespace=~".+", control_plane="sentry"}[1d])
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Sentry is down, so new sidecars get no certificate, and running ones cannot renew theirs.
          description: It has no pod, none is ready, or Prometheus cannot scrape them. Run "dapr doctor -k".

  - name: dapr-placement
    rules:
      - alert: DaprPlacementQuorumLost
        expr: >-
          group by (namespace) (last_over_time(dapr_placement_leader_status{namespace=~".+"}[1d]))
          unless on (namespace) dapr_placement_leader_status{namespace=~".+"} == 1
          or absent_over_time(dapr_placement_leader_status{namespace=~".+"}[1d])
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Placement has no leader, so actors and workflows have stopped.
          description: Most of its replicas are down, or Prometheus cannot scrape them. Run "dapr doctor -k".
      # The number of replicas is odd.
      - alert: DaprPlacementReplicaDown
        expr: count by (namespace) (dapr_placement_leader_status{namespace=~".+"}) % 2 == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A replica of placement is down, and the next failure may end the quorum.
          description: Run "dapr doctor -k".

  - name: dapr-scheduler
    rules:
      # A new leader first loads all jobs.
      - alert: DaprSchedulerQuorumLost
        expr: >-
          group by (namespace) (last_over_time(dapr_scheduler_leader{namespace=~".+"}[1d]))
          unless on (namespace) dapr_scheduler_leader{namespace=~".+"} == 1
          or absent_over_time(dapr_scheduler_leader{namespace=~".+"}[1d])
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The scheduler has no leader, so jobs, reminders and workflows have stopped.
          description: Its database or most of its replicas are down, or Prometheus cannot scrape them. Run "dapr doctor -k".
      # Older releases do not say how many replicas they expect, and have one or three.
      - alert: DaprSchedulerReplicaDown
        expr: >-
          count by (namespace) (dapr_scheduler_leader{namespace=~".+"}) == max by (namespace) (dapr_scheduler_expected_replicas{namespace=~".+"}) - 1
          or count by (namespace) (dapr_scheduler_leader{namespace=~".+"}) == 2
          unless on (namespace) dapr_scheduler_expected_replicas{namespace=~".+"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A replica of the scheduler is down, and the next failure may stop it.
          description: Run "dapr doctor -k".
      - alert: DaprSchedulerMemoryFillingUp
        expr: max by (namespace) (dapr_scheduler_jobs_memory_bytes{namespace=~".+"} / dapr_scheduler_jobs_memory_limit_bytes{namespace=~".+"}) > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Jobs and reminders take {{ $value | humanizePercentage }} of the scheduler's limit, at which it refuses new ones.
          description: Delete jobs, or raise --max-jobs-memory together with the pods' memory.
      - alert: DaprNamespaceFillingUp
        expr: max by (namespace, job_namespace) (dapr_scheduler_namespace_memory_bytes{namespace=~".+"} / dapr_scheduler_namespace_quota_bytes{namespace=~".+"}) > 0.9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The jobs of {{ $labels.job_namespace }} take {{ $value | humanizePercentage }} of its quota, at which new jobs and workflows are refused.
          description: Delete jobs, or raise --max-namespace-jobs-memory or --max-jobs-memory.
      # The constant covers a volume that other files have filled.
      - alert: DaprSchedulerStorageFillingUp
        expr: dapr_scheduler_storage_room_bytes{namespace=~".+"} < dapr_scheduler_storage_used_bytes{namespace=~".+"} / 4 + 32 * 2^20
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The scheduler refuses new jobs after {{ $labels.pod }} has stored {{ $value | humanize1024 }}B more.
          description: Delete jobs, expand the pod's volume claim, or raise dapr_scheduler.etcdSpaceQuota.
      - alert: DaprJobsLate
        expr: max by (namespace, job_namespace, type, target) (dapr_scheduler_jobs_late_seconds{namespace=~".+"}) > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A job or reminder of {{ $labels.job_namespace }}/{{ $labels.target }} is {{ $value | humanizeDuration }} late.
          description: Its app does not run, does not respond, or is at a concurrency limit. "dapr scheduler list -k -n {{ $labels.job_namespace }}" shows the jobs.

  - name: dapr-scheduler-backup
    rules:
      - alert: DaprSchedulerBackupOverdue
        expr: >-
          group by (namespace) (last_over_time(dapr_scheduler_backup_due_timestamp{namespace=~".+"}[1d]))
          unless on (namespace) dapr_scheduler_backup_due_timestamp{namespace=~".+"} >= time()
          or absent_over_time(dapr_scheduler_backup_due_timestamp{namespace=~".+"}[1d])
        for: 45m
        labels: {severity: warning}
        annotations:
          summary: The scheduler's backup fails, or does not run.
          description: Read "kubectl logs -n {{ or $labels.namespace "NAMESPACE" }} deployment/dapr-scheduler-backup".

  - name: dapr-certificates
    rules:
      - alert: DaprCertificateExpiresSoon
        expr: min by (namespace) (dapr_sentry_chain_expiry_timestamp{namespace=~".+"} > 0) - time() < 30 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The root or issuer certificate expires in {{ $value | humanizeDuration }}.
          description: Run "dapr mtls renew-certificate -k --restart".
      - alert: DaprCertificateExpiresThisWeek
        expr: min by (namespace) (dapr_sentry_chain_expiry_timestamp{namespace=~".+"} > 0) - time() < 7 * 86400
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: The root or issuer certificate expires in {{ $value | humanizeDuration }}, and all calls between sidecars fail then.
          description: Run "dapr mtls renew-certificate -k --restart".

  - name: dapr-sidecars
    rules:
      - alert: DaprCertificateRenewalFailing
        expr: sum by (namespace, app_id) (increase(dapr_runtime_mtls_workload_cert_rotated_fail_total[10m])) > 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: Sidecars of {{ $labels.namespace }}/{{ $labels.app_id }} cannot renew their certificates, and their calls fail when these expire.
          description: Run "dapr doctor -k", and read the sidecar's log.
      - alert: DaprSidecarWithoutPlacement
        expr: max by (namespace, app_id) (dapr_runtime_actor_placement_outage_seconds) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A sidecar of {{ $labels.namespace }}/{{ $labels.app_id }} gets no tables from placement, so its actor and workflow calls fail.
          description: Run "dapr doctor -k". If placement is healthy, check the pod's network.
      - alert: DaprWorkflowsStalled
        expr: sum by (namespace, app_id, workflow_name, reason) (dapr_runtime_workflow_stalled_instances) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Workflow {{ $labels.workflow_name }} of {{ $labels.namespace }}/{{ $labels.app_id }} has {{ $value }} stalled instances ({{ $labels.reason }}).
          description: They go on when the cause is removed. "dapr workflow list -k -n {{ $labels.namespace }} -a {{ $labels.app_id }}" shows them.
      - alert: DaprWorkflowsUnverified
        expr: max by (namespace, app_id) (dapr_runtime_symptoms{kind="unverified"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The app {{ $labels.namespace }}/{{ $labels.app_id }} refuses workflows whose histories it cannot verify.
          description: They go on when their root certificate or the setting for signing is restored. Run "dapr doctor -k".
      - alert: DaprRemindersLost
        expr: max by (namespace, app_id) (dapr_runtime_symptoms{kind="reminders-lost"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Reminders and jobs of {{ $labels.namespace }}/{{ $labels.app_id }} may be missing, because the scheduler has lost its data.
          description: Import a backup of the scheduler, or accept the loss. "dapr doctor -k" says how.
      # The counter appears with the first dead letter, which increase() alone would miss.
      - alert: DaprDeadLetters
        expr: >-
          sum by (namespace, app_id, component, topic) (
          (dapr_component_pubsub_dead_letter_count unless last_over_time(dapr_component_pubsub_dead_letter_count[1h] offset 15m))
          or increase(dapr_component_pubsub_dead_letter_count[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: App {{ $labels.namespace }}/{{ $labels.app_id }} has given up events of the topic {{ $labels.topic }} in {{ $labels.component }}.
          description: The sidecar's log has the reason. "dapr topics -k -n {{ $labels.namespace }} -a {{ $labels.app_id }}" shows the dead letters.
      # The rate of the time spent waiting is the average number of waiting calls.
      - alert: DaprComponentSaturated
        expr: >-
          max by (namespace, app_id, component) (
          rate(dapr_component_calls_refused_total[5m]) > 0 or rate(dapr_component_calls_waited_seconds_total[5m]) > 2)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Component {{ $labels.component }} of {{ $labels.namespace }}/{{ $labels.app_id }} gets more calls than it can carry, so work is late or refused.
          description: If its server has capacity left, raise the component's connection pool. Otherwise give the server more resources, or spread the work. For (memory), raise the sidecar's memory limit.
