# Made by helm/monitoring/rules.py.
groups:
- name: clew-objectives
  rules:
  - alert: ClewIngestErrorsBurnFast
    expr: (clew:ingest_errors:ratio_rate1h > 0.0144 and clew:ingest_errors:ratio_rate5m > 0.0144) or (clew:ingest_errors:ratio_rate6h
      > 0.006 and clew:ingest_errors:ratio_rate30m > 0.006)
    for: 2m
    labels:
      severity: page
    annotations:
      summary: 'Clew: exports are refused, and the senders are not at fault'
      description: '{{ $value | humanizePercentage }} are bad. At this rate, the error budget for 30 days
        (objective 99.9 %) is gone within five days or sooner.'
      runbook_url: docs/runbooks.md#clewingesterrorsburnfast
  - alert: ClewIngestErrorsBurnSlow
    expr: (clew:ingest_errors:ratio_rate1d > 0.003 and clew:ingest_errors:ratio_rate2h > 0.003) or (clew:ingest_errors:ratio_rate3d
      > 0.001 and clew:ingest_errors:ratio_rate6h > 0.001)
    for: 15m
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: exports are refused, and the senders are not at fault (slow burn)'
      description: '{{ $value | humanizePercentage }} are bad. At this rate, the error budget for 30 days
        (objective 99.9 %) will not last.'
      runbook_url: docs/runbooks.md#clewingesterrorsburnslow
  - alert: ClewIngestSlowBurnFast
    expr: (clew:ingest_slow:ratio_rate1h > 0.144 and clew:ingest_slow:ratio_rate5m > 0.144) or (clew:ingest_slow:ratio_rate6h
      > 0.06 and clew:ingest_slow:ratio_rate30m > 0.06)
    for: 2m
    labels:
      severity: page
    annotations:
      summary: 'Clew: exports take more than a second to be acknowledged'
      description: '{{ $value | humanizePercentage }} are bad. At this rate, the error budget for 30 days
        (objective 99 %) is gone within five days or sooner.'
      runbook_url: docs/runbooks.md#clewingestslowburnfast
  - alert: ClewIngestSlowBurnSlow
    expr: (clew:ingest_slow:ratio_rate1d > 0.03 and clew:ingest_slow:ratio_rate2h > 0.03) or (clew:ingest_slow:ratio_rate3d
      > 0.01 and clew:ingest_slow:ratio_rate6h > 0.01)
    for: 15m
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: exports take more than a second to be acknowledged (slow burn)'
      description: '{{ $value | humanizePercentage }} are bad. At this rate, the error budget for 30 days
        (objective 99 %) will not last.'
      runbook_url: docs/runbooks.md#clewingestslowburnslow
  - alert: ClewQueryErrorsBurnFast
    expr: (clew:query_errors:ratio_rate1h > 0.072 and clew:query_errors:ratio_rate5m > 0.072) or (clew:query_errors:ratio_rate6h
      > 0.03 and clew:query_errors:ratio_rate30m > 0.03)
    for: 2m
    labels:
      severity: page
    annotations:
      summary: 'Clew: queries fail'
      description: '{{ $value | humanizePercentage }} are bad. At this rate, the error budget for 30 days
        (objective 99.5 %) is gone within five days or sooner.'
      runbook_url: docs/runbooks.md#clewqueryerrorsburnfast
  - alert: ClewQueryErrorsBurnSlow
    expr: (clew:query_errors:ratio_rate1d > 0.015 and clew:query_errors:ratio_rate2h > 0.015) or (clew:query_errors:ratio_rate3d
      > 0.005 and clew:query_errors:ratio_rate6h > 0.005)
    for: 15m
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: queries fail (slow burn)'
      description: '{{ $value | humanizePercentage }} are bad. At this rate, the error budget for 30 days
        (objective 99.5 %) will not last.'
      runbook_url: docs/runbooks.md#clewqueryerrorsburnslow
  - alert: ClewQuerySlowBurnFast
    expr: (clew:query_slow:ratio_rate1h > 0.144 and clew:query_slow:ratio_rate5m > 0.144) or (clew:query_slow:ratio_rate6h
      > 0.06 and clew:query_slow:ratio_rate30m > 0.06)
    for: 2m
    labels:
      severity: page
    annotations:
      summary: 'Clew: queries take more than 2.5 seconds'
      description: '{{ $value | humanizePercentage }} are bad. At this rate, the error budget for 30 days
        (objective 99 %) is gone within five days or sooner.'
      runbook_url: docs/runbooks.md#clewqueryslowburnfast
  - alert: ClewQuerySlowBurnSlow
    expr: (clew:query_slow:ratio_rate1d > 0.03 and clew:query_slow:ratio_rate2h > 0.03) or (clew:query_slow:ratio_rate3d
      > 0.01 and clew:query_slow:ratio_rate6h > 0.01)
    for: 15m
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: queries take more than 2.5 seconds (slow burn)'
      description: '{{ $value | humanizePercentage }} are bad. At this rate, the error budget for 30 days
        (objective 99 %) will not last.'
      runbook_url: docs/runbooks.md#clewqueryslowburnslow
  - alert: ClewProbeErrorsBurnFast
    expr: (clew:probe_errors:ratio_rate1h > 0.0144 and clew:probe_errors:ratio_rate5m > 0.0144) or (clew:probe_errors:ratio_rate6h
      > 0.006 and clew:probe_errors:ratio_rate30m > 0.006)
    for: 2m
    labels:
      severity: page
    annotations:
      summary: 'Clew: a test from outside does not find traces that were just acknowledged'
      description: '{{ $value | humanizePercentage }} are bad. At this rate, the error budget for 30 days
        (objective 99.9 %) is gone within five days or sooner.'
      runbook_url: docs/runbooks.md#clewprobeerrorsburnfast
  - alert: ClewProbeErrorsBurnSlow
    expr: (clew:probe_errors:ratio_rate1d > 0.003 and clew:probe_errors:ratio_rate2h > 0.003) or (clew:probe_errors:ratio_rate3d
      > 0.001 and clew:probe_errors:ratio_rate6h > 0.001)
    for: 15m
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: a test from outside does not find traces that were just acknowledged (slow burn)'
      description: '{{ $value | humanizePercentage }} are bad. At this rate, the error budget for 30 days
        (objective 99.9 %) will not last.'
      runbook_url: docs/runbooks.md#clewprobeerrorsburnslow
- name: clew-causes
  rules:
  - alert: ClewWatermarkStuck
    expr: clew_ingester_unflushed_age_seconds > 900
    for: 10m
    labels:
      severity: page
    annotations:
      summary: 'Clew: a shard is not flushed'
      description: Spans of shard {{ $labels.shard }} on {{ $labels.instance }} have waited for {{ $value
        | humanizeDuration }} to be written to the bucket. The log and the memory of the shard grow until
        it refuses spans.
      runbook_url: docs/runbooks.md#clewwatermarkstuck
  - alert: ClewRegisteringStopped
    expr: clew_ingester_registering_stopped > 0
    for: 1m
    labels:
      severity: page
    annotations:
      summary: 'Clew: the catalog is older than the log of a shard'
      description: '{{ $labels.instance }} has stopped {{ $value }} shards, because continuing would lose
        spans.'
      runbook_url: docs/runbooks.md#clewregisteringstopped
  - alert: ClewPayloadUnreadable
    expr: clew_ingester_payload_stalled > 0
    for: 1m
    labels:
      severity: page
    annotations:
      summary: 'Clew: a shard waits for recent spans from the bucket'
      description: The leader of shard {{ $labels.shard }} on {{ $labels.instance }} cannot read a payload.
        Queries are incomplete until it can.
      runbook_url: docs/runbooks.md#clewpayloadunreadable
  - alert: ClewCatalogBackupOld
    expr: time() - (max by (cluster, namespace) (clew_metastore_backup_timestamp_seconds) > 0) > 3600
      or (max by (cluster, namespace) (clew_metastore_backup_timestamp_seconds) == 0 and on (cluster,
      namespace) group by (cluster, namespace) (clew_metastore_leading offset 1h) and on (cluster, namespace)
      sum by (cluster, namespace) (increase(clew_metastore_backup_failures_total[1h])) > 0)
    for: 10m
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: the catalog is not backed up'
      description: '{{ if eq $value 0.0 }}There is no backup{{ else }}The last backup is {{ $value | humanizeDuration
        }} old{{ end }}.'
      runbook_url: docs/runbooks.md#clewcatalogbackupold
  - alert: ClewFlushFailing
    expr: sum by (cluster, namespace, step) (increase(clew_ingester_flush_failures_total[15m])) > 5
    for: 5m
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: flushes fail and are retried'
      description: The step {{ $labels.step }} failed {{ $value | humanize }} times within 15 minutes.
      runbook_url: docs/runbooks.md#clewflushfailing
  - alert: ClewBucketErrors
    expr: clew:bucket_errors:ratio_rate5m > 0.1
    for: 5m
    labels:
      severity: page
    annotations:
      summary: 'Clew: requests to the bucket fail'
      description: '{{ $value | humanizePercentage }} of the requests fail. Flushes wait, so memory fills
        up until exports are refused. Queries about older traces fail.'
      runbook_url: docs/runbooks.md#clewbucketerrors
  - alert: ClewDiskAlmostFull
    expr: clew_disk_available_bytes / clew_disk_size_bytes < 0.1
    for: 5m
    labels:
      severity: page
    annotations:
      summary: 'Clew: a disk is almost full'
      description: '{{ $value | humanizePercentage }} is free on {{ $labels.instance }}.'
      runbook_url: docs/runbooks.md#clewdiskalmostfull
  - alert: ClewDiskFilling
    expr: clew_disk_available_bytes / clew_disk_size_bytes < 0.4 and predict_linear(clew_disk_available_bytes[6h],
      345600) < 0
    for: 1h
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: a disk will be full within four days'
      description: '{{ $value | humanizePercentage }} is free on {{ $labels.instance }}.'
      runbook_url: docs/runbooks.md#clewdiskfilling
  - alert: ClewShardLost
    expr: sum by (cluster, namespace) (clew_cluster_shards{health="lost"}) > 0
    for: 1m
    labels:
      severity: page
    annotations:
      summary: 'Clew: shards are lost: they have no leader or no majority'
      description: '{{ $value }} shards accept no spans, and responses lack their recent ones.'
      runbook_url: docs/runbooks.md#clewshardlost
  - alert: ClewShardAtRisk
    expr: sum by (cluster, namespace) (clew_cluster_shards{health="at_risk"}) > 0
    for: 15m
    labels:
      severity: page
    annotations:
      summary: 'Clew: shards are at risk: they stop if they lose one more replica'
      description: '{{ $value }} shards have only a bare majority of their replicas.'
      runbook_url: docs/runbooks.md#clewshardatrisk
  - alert: ClewMetastoreAtRisk
    expr: sum by (cluster, namespace) (clew_cluster_metastore_members{state="silent"}) > 0
    for: 10m
    labels:
      severity: page
    annotations:
      summary: 'Clew: a member of the metastore is silent'
      description: '{{ $value }} members do not answer. Without a majority, flushes and the cluster stand
        still.'
      runbook_url: docs/runbooks.md#clewmetastoreatrisk
  - alert: ClewMetastoreNoLeader
    expr: sum by (cluster, namespace) (clew_metastore_leading) == 0 or (group by (cluster, namespace)
      (clew_build_info) and on (cluster, namespace) group by (cluster, namespace) (last_over_time(clew_ingester_head_limit_bytes[1h]))
      unless on (cluster, namespace) group by (cluster, namespace) (clew_metastore_leading))
    for: 2m
    labels:
      severity: page
    annotations:
      summary: 'Clew: the metastore has no leader'
      description: Flushes wait and no shard moves. Clew accepts and finds recent spans; other results
        may be incomplete.
      runbook_url: docs/runbooks.md#clewmetastorenoleader
  - alert: ClewMetricsAbsent
    expr: absent(up{job="clew"} == 1)
    for: 5m
    labels:
      severity: page
    annotations:
      summary: 'Clew: there are no metrics'
      description: Clew is down, or Prometheus does not reach it.
      runbook_url: docs/runbooks.md#clewmetricsabsent
  - alert: ClewProcessDown
    expr: up{job="clew"} == 0
    for: 10m
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: a process is down'
      description: Prometheus has not reached {{ $labels.instance }} for ten minutes.
      runbook_url: docs/runbooks.md#clewprocessdown
  - alert: ClewNotReady
    expr: clew_ready == 0
    for: 15m
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: a process does not become ready'
      description: '{{ $labels.instance }} is running but not ready.'
      runbook_url: docs/runbooks.md#clewnotready
  - alert: ClewRestarting
    expr: changes(process_start_time_seconds{job="clew"}[1h]) > 3
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: a process keeps restarting'
      description: '{{ $labels.instance }} started {{ $value }} times within an hour.'
      runbook_url: docs/runbooks.md#clewrestarting
  - alert: ClewHeadsFull
    expr: clew_ingester_head_bytes / clew_ingester_head_limit_bytes > 0.85
    for: 5m
    labels:
      severity: page
    annotations:
      summary: 'Clew: the memory of an ingester for recent spans is almost full'
      description: '{{ $labels.instance }} uses {{ $value | humanizePercentage }}. At 100 %, it refuses
        spans.'
      runbook_url: docs/runbooks.md#clewheadsfull
  - alert: ClewIngestSaturated
    expr: clew_distributor_inflight_bytes / clew_distributor_inflight_limit_bytes > 0.8
    for: 10m
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: a distributor is close to its limit'
      description: '{{ $labels.instance }} uses {{ $value | humanizePercentage }} of the bytes for requests.'
      runbook_url: docs/runbooks.md#clewingestsaturated
  - alert: ClewQueriesWait
    expr: sum by (cluster, namespace, instance) (min_over_time(clew_querier_queued_queries[5m])) > 0
    for: 15m
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: queries wait for their turn'
      description: '{{ $value }} queries are waiting on {{ $labels.instance }}.'
      runbook_url: docs/runbooks.md#clewquerieswait
  - alert: ClewPartialAnswers
    expr: sum by (cluster, namespace) (rate(clew_querier_partial_total[15m])) / (sum by (cluster, namespace)
      (rate(clew_querier_requests_total[15m])) > 0) > 0.01
    for: 15m
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: responses are incomplete'
      description: '{{ $value | humanizePercentage }} of the responses are PARTIAL.'
      runbook_url: docs/runbooks.md#clewpartialanswers
  - alert: ClewDamagedBlocks
    expr: sum by (cluster, namespace) (increase(clew_querier_damaged_blocks_total[1h])) > 0
    labels:
      severity: page
    annotations:
      summary: 'Clew: a block is damaged'
      description: clew block quarantined names it. Queries that need it answer PARTIAL.
      runbook_url: docs/runbooks.md#clewdamagedblocks
  - alert: ClewDamagedBatches
    expr: sum by (cluster, namespace, instance) (increase(clew_ingester_damaged_batches_total[1h])) >
      0
    labels:
      severity: page
    annotations:
      summary: 'Clew: a committed batch cannot be read back'
      description: The cause is a bad disk or a bug, on {{ $labels.instance }}.
      runbook_url: docs/runbooks.md#clewdamagedbatches
  - alert: ClewCatalogFull
    expr: max by (cluster, namespace) (clew_metastore_objects) > 5000000
    for: 15m
    labels:
      severity: page
    annotations:
      summary: 'Clew: the catalog is almost full'
      description: It holds {{ $value }} objects. At about seven million, flushes stop, and then ingest.
      runbook_url: docs/runbooks.md#clewcatalogfull
  - alert: ClewCompactionStuck
    expr: max by (cluster, namespace) (clew_metastore_compaction_lag_seconds) > 3600
    for: 1h
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: compaction is behind'
      description: It has been behind for {{ $value | humanizeDuration }}. Queries slow down, and retention,
        sampling and deletions may wait.
      runbook_url: docs/runbooks.md#clewcompactionstuck
  - alert: ClewSumsBehind
    expr: max by (cluster, namespace) (clew_metastore_checkpoint_lag_seconds) > 600
    for: 15m
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: the sums of rollups are behind'
      description: They have been behind for {{ $value | humanizeDuration }}. Pages, dashboards and SLOs
        slow down.
      runbook_url: docs/runbooks.md#clewsumsbehind
  - alert: ClewObjectsParked
    expr: max by (cluster, namespace) (clew_compactor_parked_objects) > 0
    for: 15m
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: compaction cannot read some objects'
      description: It leaves {{ $value }} objects as they are. clew block parked lists them.
      runbook_url: docs/runbooks.md#clewobjectsparked
  - alert: ClewOrphansKept
    expr: max by (cluster, namespace) (clew_compactor_orphan_collection_stopped) > 0
    for: 15m
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: the bucket has objects that are newer than the catalog'
      description: No unknown object is deleted from the bucket until this is settled.
      runbook_url: docs/runbooks.md#cleworphanskept
  - alert: ClewDeletesFailing
    expr: sum by (cluster, namespace) (increase(clew_compactor_delete_failures_total[1h])) > 10
    for: 30m
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: objects cannot be deleted from the bucket'
      description: '{{ $value | humanize }} attempts failed within an hour.'
      runbook_url: docs/runbooks.md#clewdeletesfailing
  - alert: ClewSpansRejected
    expr: sum by (cluster, namespace) (rate(clew_distributor_spans_rejected_total[1h])) / (sum by (cluster,
      namespace) (rate(clew_distributor_spans_received_total[1h])) > 0) > 0.01
    for: 30m
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: senders lose invalid spans'
      description: '{{ $value | humanizePercentage }} of the spans are invalid and rejected for good.'
      runbook_url: docs/runbooks.md#clewspansrejected
  - alert: ClewRateLimited
    expr: sum by (cluster, namespace) (rate(clew_distributor_requests_refused_total{reason=~"(span_)?rate_limited"}[15m]))
      > 0
    for: 15m
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: a tenant exceeds its rate limit'
      description: Its exports are refused, and its missing traffic opens no incident.
      runbook_url: docs/runbooks.md#clewratelimited
  - alert: ClewRemoteWriteFailing
    expr: sum by (cluster, namespace, result) (increase(clew_querier_remote_write_requests_total{result=~"failed|refused"}[5m]))
      > 0
    for: 15m
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: remote write fails'
      description: Requests to the receiver keep ending as {{ $labels.result }}. Failed ones are sent
        again; the samples of refused ones are lost.
      runbook_url: docs/runbooks.md#clewremotewritefailing
  - alert: ClewRemoteWriteBehind
    expr: max by (cluster, namespace) (clew_querier_remote_write_lag_seconds) > 600
    for: 15m
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: remote write is behind'
      description: The receiver lacks the metrics of the last {{ $value | humanizeDuration }}.
      runbook_url: docs/runbooks.md#clewremotewritebehind
  - alert: ClewSloEvaluationFailing
    expr: sum by (cluster, namespace) (increase(clew_querier_slo_evaluations_total{result=~"failed"}[5m]))
      > 0
    for: 15m
    labels:
      severity: page
    annotations:
      summary: 'Clew: the SLOs of services are not monitored'
      description: Clew cannot evaluate them, or no Alertmanager accepts their alerts.
      runbook_url: docs/runbooks.md#clewsloevaluationfailing
  - alert: ClewAlertmanagerFailing
    expr: sum by (cluster, namespace) (increase(clew_querier_alertmanager_requests_total{result=~"failed"}[5m]))
      > 0
    for: 15m
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: an Alertmanager does not accept alerts'
      description: The log of the querier names it, with the reason.
      runbook_url: docs/runbooks.md#clewalertmanagerfailing
  - alert: ClewWatchFailing
    expr: sum by (cluster, namespace) (increase(clew_querier_watch_evaluations_total{result=~"failed"}[5m]))
      > 0
    for: 15m
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: some tenants are not watched for incidents'
      description: The log of the querier names them, with the reason.
      runbook_url: docs/runbooks.md#clewwatchfailing
  - alert: ClewWatchBehind
    expr: max by (cluster, namespace) (clew_querier_watch_lag_seconds) > 300
    for: 15m
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: incidents are noticed late'
      description: The watcher is {{ $value | humanizeDuration }} behind.
      runbook_url: docs/runbooks.md#clewwatchbehind
  - alert: ClewWebhookFailing
    expr: sum by (cluster, namespace, receiver) (increase(clew_querier_webhook_requests_total{result=~"failed"}[5m]))
      > 0
    for: 15m
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: a webhook does not accept notifications of incidents'
      description: The log of the querier has the reason.
      runbook_url: docs/runbooks.md#clewwebhookfailing
  - alert: ClewSloFileInvalid
    expr: max by (cluster, namespace) (clew_querier_slo_errors) > 0
    for: 15m
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: some SLOs cannot be read'
      description: Their files have {{ $value }} errors, which GET /api/slos lists.
      runbook_url: docs/runbooks.md#clewslofileinvalid
  - alert: ClewFileHandles
    expr: process_open_fds{job="clew"} / process_max_fds > 0.8
    for: 10m
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: a process is about to run out of file descriptors'
      description: '{{ $labels.instance }} uses {{ $value | humanizePercentage }} of them.'
      runbook_url: docs/runbooks.md#clewfilehandles
  - alert: ClewCertificateEnds
    expr: clew_tls_certificate_expiry_timestamp_seconds - time() < 3 * 86400
    for: 1h
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: a certificate is not renewed'
      description: The certificate of port {{ $labels.port }} on {{ $labels.instance }} expires in {{
        $value | humanizeDuration }}. After that, connections fail.
      runbook_url: docs/runbooks.md#clewcertificateends
  - alert: ClewClockWrong
    expr: max by (cluster, namespace) (clew_metastore_clock_offset_seconds) > 60
    for: 5m
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: the clock of a node is wrong'
      description: It differs from the others by {{ $value | humanizeDuration }}. clew cluster status
        names the node.
      runbook_url: docs/runbooks.md#clewclockwrong
  - alert: ClewRetentionHeld
    expr: max by (cluster, namespace) (clew_metastore_drops_held) > 0
    for: 1h
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: retention waits for a clock to be confirmed'
      description: '{{ $value }} blocks have expired according to a single clock, which may be wrong.'
      runbook_url: docs/runbooks.md#clewretentionheld
  - alert: ClewRetentionPaused
    expr: max by (cluster, namespace) (clew_metastore_retention_paused) > 0
    for: 15m
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: retention and sampling are paused since a restore'
      description: The bucket grows until an operator has checked the settings of tenants and run clew
        catalog resume.
      runbook_url: docs/runbooks.md#clewretentionpaused
  - alert: ClewProbeWrong
    expr: sum by (cluster, namespace, check) (increase(clew_probe_checks_total{outcome="wrong"}[15m]))
      > 0
    labels:
      severity: page
    annotations:
      summary: 'Clew: a response is wrong'
      description: The check {{ $labels.check }} of clew probe found something that was never written,
        or twice.
      runbook_url: docs/runbooks.md#clewprobewrong
  - alert: ClewProbeAbsent
    expr: absent(clew_probe_checks_total)
    for: 15m
    labels:
      severity: ticket
    annotations:
      summary: 'Clew: the prober is down'
      description: clew probe does not run, or Prometheus does not reach it.
      runbook_url: docs/runbooks.md#clewprobeabsent
