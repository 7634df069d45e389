"""Recording rules and alerts: `helm/clew/rules/*.yaml`.

    python helm/monitoring/rules.py          writes them
    python helm/monitoring/rules.py --check  fails if they are not current

Most alerts are about symptoms: an objective (docs/operations/monitoring.md) uses up its error budget too fast. Each
looks at two windows, so that it starts and ends quickly. A few are about causes that somebody has to
act on before users notice. Every alert has a section in docs/runbooks.md.
"""

import pathlib
import sys

import yaml

CHART = pathlib.Path(__file__).resolve().parents[1] / "clew"
RUNBOOKS = yaml.safe_load((CHART / "values.yaml").read_text())["monitoring"]["prometheusRule"]["runbookUrl"]

BY = "cluster, namespace"
WINDOWS = ["5m", "30m", "1h", "2h", "6h", "1d", "3d"]

# Refusals that are not the sender's fault.
OUR_REFUSALS = ("busy|shard_overloaded|internal|deadline_exceeded|append_failed|append_timeout|"
                "append_invalid|no_leader|no_shard_map")
# Outcomes of bucket requests that are answers.
ANSWERS = "ok|not_found|conflict|cancelled"


def ratio(bad, all_):
    # `or`: if nothing was bad there is no series, which means 0 rather than unknown.
    return f"({bad} or 0 * {all_}) / ({all_} > 0)"


def total(metric, window):
    return f"sum by ({BY}) (rate({metric}[{window}]))"


def ingest_errors(window):
    bad = total('clew_distributor_requests_refused_total{reason=~"%s"}' % OUR_REFUSALS, window)
    return ratio(bad, total("clew_distributor_requests_total", window))


def query_errors(window):
    bad = total('clew_querier_requests_total{code=~"5.."}', window)
    return ratio(bad, total('clew_querier_requests_total{code!="499"}', window))


def slow(metric, bound):
    def expr(window):
        all_ = total(f"{metric}_count", window)
        quick = total(f'{metric}_bucket{{le="{bound}"}}', window)
        return f"1 - ({quick} or 0 * {all_}) / ({all_} > 0)"
    return expr


def probe_errors(window):
    """The share of rounds in which a check failed.

    A round whose write fails makes no other checks, and takes longer. So the number of writes is the
    number of rounds, a check that was not made counts as failed, and longer windows average over time.
    """
    if window != "5m":
        return f"avg_over_time(clew:probe_errors:ratio_rate5m[{window}])"
    written = total('clew_probe_checks_total{check="write"}', window)
    rounds = f"({written} > 0)"
    good = (f"min by ({BY}) (sum by ({BY}, check) "
            f'(rate(clew_probe_checks_total{{check!="older", outcome=~"ok|skipped"}}[{window}])))')
    # There is not always an older trace to read.
    older = total('clew_probe_checks_total{check="older", outcome!~"ok|skipped"}', window)
    part = 'label_replace(%s, "part", "%s", "", "")'
    new = part % (f"clamp_min(1 - {good} / {rounds}, 0)", "new")
    return f"max by ({BY}) ({new} or {part % (f'clamp_max({older} / {rounds}, 1)', 'older')})"


# Name, recording rule, objective in percent, error ratio by window, what users see.
SLOS = [
    ("IngestErrors", "ingest_errors", 99.9, ingest_errors,
     "exports are refused, and the senders are not at fault"),
    ("IngestSlow", "ingest_slow", 99, slow("clew_distributor_request_duration_seconds", "1"),
     "exports take more than a second to be acknowledged"),
    ("QueryErrors", "query_errors", 99.5, query_errors, "queries fail"),
    ("QuerySlow", "query_slow", 99, slow("clew_querier_request_duration_seconds", "2.5"),
     "queries take more than 2.5 seconds"),
    ("ProbeErrors", "probe_errors", 99.9, probe_errors,
     "a test from outside does not find traces that were just acknowledged"),
]


def recording():
    rules = []
    for _, name, _, expr, _ in SLOS:
        rules += [{"record": f"clew:{name}:ratio_rate{window}", "expr": expr(window)}
                  for window in WINDOWS]
    more = {
        "clew:spans_received:rate5m": total("clew_distributor_spans_received_total", "5m"),
        "clew:bytes_received:rate5m": total("clew_distributor_bytes_received_total", "5m"),
        "clew:queries:rate5m": total("clew_querier_requests_total", "5m"),
        "clew:bucket_requests:rate5m":
            f"sum by ({BY}, operation) (rate(clew_storage_requests_total[5m]))",
        "clew:bucket_errors:ratio_rate5m": ratio(
            total('clew_storage_requests_total{outcome!~"%s"}' % ANSWERS, "5m"),
            total("clew_storage_requests_total", "5m")),
        "clew:cpu_per_million_spans:seconds_rate5m":
            f"sum by ({BY}) (rate(clew_cpu_seconds_total[5m])) / "
            f"({total('clew_ingester_spans_total', '5m')} > 0) * 1e6",
    }
    rules += [{"record": record, "expr": expr} for record, expr in more.items()]
    return {"groups": [{"name": "clew-recording", "rules": rules}]}


def alert(name, severity, expr, summary, description, wait=None):
    made = {"alert": name, "expr": expr}
    if wait:
        made["for"] = wait
    anchor = name.lower()
    return {**made, "labels": {"severity": severity}, "annotations": {
        "summary": summary, "description": description, "runbook_url": f"{RUNBOOKS}#{anchor}"}}


def burn(name, record, objective, _, seen):
    budget = round((100 - objective) / 100, 6)

    def over(factor, long, short):
        bound = round(factor * budget, 6)
        return (f"(clew:{record}:ratio_rate{long} > {bound} and "
                f"clew:{record}:ratio_rate{short} > {bound})")

    objective = f"{objective:g} %"
    return [
        alert(f"Clew{name}BurnFast", "page", f"{over(14.4, '1h', '5m')} or {over(6, '6h', '30m')}",
              f"Clew: {seen}",
              f"{{{{ $value | humanizePercentage }}}} are bad. At this rate, the error budget for 30 "
              f"days (objective {objective}) is gone within five days or sooner.", "2m"),
        alert(f"Clew{name}BurnSlow", "ticket", f"{over(3, '1d', '2h')} or {over(1, '3d', '6h')}",
              f"Clew: {seen} (slow burn)",
              f"{{{{ $value | humanizePercentage }}}} are bad. At this rate, the error budget for 30 "
              f"days (objective {objective}) will not last.", "15m"),
    ]


def failing(metric, results, *labels):
    """Whether a counter had one of these results lately. The window is shorter than the wait of its alerts,
    so that a single failure does not fire them."""
    by = ", ".join((BY, *labels))
    return f'sum by ({by}) (increase({metric}{{result=~"{results}"}}[5m])) > 0'


def causes():
    bucket = "clew:bucket_errors:ratio_rate5m > 0.1"
    backup = f"max by ({BY}) (clew_metastore_backup_timestamp_seconds)"
    backup_old = f"time() - ({backup} > 0) > 3600"
    # None since the leader started more than an hour ago, although it tried.
    backup_never = (
        f"({backup} == 0 and on ({BY}) group by ({BY}) (clew_metastore_leading offset 1h) and on ({BY}) "
        f"sum by ({BY}) (increase(clew_metastore_backup_failures_total[1h])) > 0)")
    # If all members are down, the metric is gone. Where there were ingesters lately, it has to exist.
    led = f"group by ({BY}) (clew_metastore_leading)"
    leaderless = (
        f"sum by ({BY}) (clew_metastore_leading) == 0 or (group by ({BY}) (clew_build_info) and on "
        f"({BY}) group by ({BY}) (last_over_time(clew_ingester_head_limit_bytes[1h])) unless on ({BY}) "
        f"{led})")
    room = "clew_disk_available_bytes / clew_disk_size_bytes"
    health = "sum by (%s) (clew_cluster_shards{health=\"%s\"}) > 0"
    return [
        # By default, spans wait for ten minutes at most (ingester.flush.age_max).
        alert("ClewWatermarkStuck", "page", "clew_ingester_unflushed_age_seconds > 900",
              "Clew: a shard is not flushed",
              "Spans of shard {{ $labels.shard }} on {{ $labels.instance }} have waited for "
              "{{ $value | humanizeDuration }} to be written to the bucket. The log and the memory of "
              "the shard grow until it refuses spans.", "10m"),
        alert("ClewRegisteringStopped", "page", "clew_ingester_registering_stopped > 0",
              "Clew: the catalog is older than the log of a shard",
              "{{ $labels.instance }} has stopped {{ $value }} shards, because continuing would lose "
              "spans.", "1m"),
        alert("ClewPayloadUnreadable", "page", "clew_ingester_payload_stalled > 0",
              "Clew: a shard waits for recent spans from the bucket",
              "The leader of shard {{ $labels.shard }} on {{ $labels.instance }} cannot read a payload. "
              "Queries are incomplete until it can.", "1m"),
        alert("ClewCatalogBackupOld", "ticket", f"{backup_old} or {backup_never}",
              "Clew: the catalog is not backed up",
              "{{ if eq $value 0.0 }}There is no backup{{ else }}The last backup is "
              "{{ $value | humanizeDuration }} old{{ end }}.", "10m"),
        alert("ClewFlushFailing", "ticket",
              f"sum by ({BY}, step) (increase(clew_ingester_flush_failures_total[15m])) > 5",
              "Clew: flushes fail and are retried",
              "The step {{ $labels.step }} failed {{ $value | humanize }} times within 15 "
              "minutes.", "5m"),
        alert("ClewBucketErrors", "page", bucket, "Clew: requests to the bucket fail",
              "{{ $value | humanizePercentage }} of the requests fail. Flushes wait, so memory fills "
              "up until exports are refused. Queries about older traces fail.", "5m"),
        alert("ClewDiskAlmostFull", "page", f"{room} < 0.1", "Clew: a disk is almost full",
              "{{ $value | humanizePercentage }} is free on {{ $labels.instance }}.", "5m"),
        alert("ClewDiskFilling", "ticket",
              f"{room} < 0.4 and predict_linear(clew_disk_available_bytes[6h], 345600) < 0",
              "Clew: a disk will be full within four days",
              "{{ $value | humanizePercentage }} is free on {{ $labels.instance }}.", "1h"),
        alert("ClewShardLost", "page", health % (BY, "lost"),
              "Clew: shards are lost: they have no leader or no majority",
              "{{ $value }} shards accept no spans, and responses lack their recent ones.", "1m"),
        alert("ClewShardAtRisk", "page", health % (BY, "at_risk"),
              "Clew: shards are at risk: they stop if they lose one more replica",
              "{{ $value }} shards have only a bare majority of their replicas.", "15m"),
        alert("ClewMetastoreAtRisk", "page",
              f'sum by ({BY}) (clew_cluster_metastore_members{{state="silent"}}) > 0',
              "Clew: a member of the metastore is silent",
              "{{ $value }} members do not answer. Without a majority, flushes and the cluster stand "
              "still.", "10m"),
        alert("ClewMetastoreNoLeader", "page", leaderless,
              "Clew: the metastore has no leader",
              "Flushes wait and no shard moves. Clew accepts and finds recent spans; other results may "
              "be incomplete.",
              "2m"),
        alert("ClewMetricsAbsent", "page", 'absent(up{job="clew"} == 1)',
              "Clew: there are no metrics", "Clew is down, or Prometheus does not reach it.", "5m"),
        alert("ClewProcessDown", "ticket", 'up{job="clew"} == 0', "Clew: a process is down",
              "Prometheus has not reached {{ $labels.instance }} for ten minutes.", "10m"),
        alert("ClewNotReady", "ticket", "clew_ready == 0", "Clew: a process does not become ready",
              "{{ $labels.instance }} is running but not ready.", "15m"),
        alert("ClewRestarting", "ticket", "changes(process_start_time_seconds{job=\"clew\"}[1h]) > 3",
              "Clew: a process keeps restarting",
              "{{ $labels.instance }} started {{ $value }} times within an hour."),
        alert("ClewHeadsFull", "page",
              "clew_ingester_head_bytes / clew_ingester_head_limit_bytes > 0.85",
              "Clew: the memory of an ingester for recent spans is almost full",
              "{{ $labels.instance }} uses {{ $value | humanizePercentage }}. At 100 %, it refuses "
              "spans.", "5m"),
        alert("ClewIngestSaturated", "ticket",
              "clew_distributor_inflight_bytes / clew_distributor_inflight_limit_bytes > 0.8",
              "Clew: a distributor is close to its limit",
              "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of the bytes for "
              "requests.", "10m"),
        alert("ClewQueriesWait", "ticket",
              f"sum by ({BY}, instance) (min_over_time(clew_querier_queued_queries[5m])) > 0",
              "Clew: queries wait for their turn",
              "{{ $value }} queries are waiting on {{ $labels.instance }}.", "15m"),
        alert("ClewPartialAnswers", "ticket",
              f"{total('clew_querier_partial_total', '15m')} / "
              f"({total('clew_querier_requests_total', '15m')} > 0) > 0.01",
              "Clew: responses are incomplete",
              "{{ $value | humanizePercentage }} of the responses are PARTIAL.", "15m"),
        alert("ClewDamagedBlocks", "page",
              f"sum by ({BY}) (increase(clew_querier_damaged_blocks_total[1h])) > 0",
              "Clew: a block is damaged",
              "clew block quarantined names it. Queries that need it answer PARTIAL."),
        alert("ClewDamagedBatches", "page",
              f"sum by ({BY}, instance) (increase(clew_ingester_damaged_batches_total[1h])) > 0",
              "Clew: a committed batch cannot be read back",
              "The cause is a bad disk or a bug, on {{ $labels.instance }}."),
        alert("ClewCatalogFull", "page", f"max by ({BY}) (clew_metastore_objects) > 5000000",
              "Clew: the catalog is almost full",
              "It holds {{ $value }} objects. At about seven million, flushes stop, and then ingest.",
              "15m"),
        alert("ClewCompactionStuck", "ticket", f"max by ({BY}) (clew_metastore_compaction_lag_seconds) > 3600",
              "Clew: compaction is behind",
              "It has been behind for {{ $value | humanizeDuration }}. Queries slow down, and retention, "
              "sampling and deletions may wait.", "1h"),
        alert("ClewSumsBehind", "ticket", f"max by ({BY}) (clew_metastore_checkpoint_lag_seconds) > 600",
              "Clew: the sums of rollups are behind",
              "They have been behind for {{ $value | humanizeDuration }}. Pages, dashboards and SLOs slow "
              "down.", "15m"),
        alert("ClewObjectsParked", "ticket", f"max by ({BY}) (clew_compactor_parked_objects) > 0",
              "Clew: compaction cannot read some objects",
              "It leaves {{ $value }} objects as they are. clew block parked lists them.", "15m"),
        alert("ClewOrphansKept", "ticket",
              f"max by ({BY}) (clew_compactor_orphan_collection_stopped) > 0",
              "Clew: the bucket has objects that are newer than the catalog",
              "No unknown object is deleted from the bucket until this is settled.", "15m"),
        alert("ClewDeletesFailing", "ticket",
              f"sum by ({BY}) (increase(clew_compactor_delete_failures_total[1h])) > 10",
              "Clew: objects cannot be deleted from the bucket",
              "{{ $value | humanize }} attempts failed within an hour.", "30m"),
        alert("ClewSpansRejected", "ticket",
              f"{total('clew_distributor_spans_rejected_total', '1h')} / "
              f"({total('clew_distributor_spans_received_total', '1h')} > 0) > 0.01",
              "Clew: senders lose invalid spans",
              "{{ $value | humanizePercentage }} of the spans are invalid and rejected for "
              "good.", "30m"),
        alert("ClewRateLimited", "ticket",
              total('clew_distributor_requests_refused_total{reason=~"(span_)?rate_limited"}', "15m") + " > 0",
              "Clew: a tenant exceeds its rate limit",
              "Its exports are refused, and its missing traffic opens no incident.", "15m"),
        alert("ClewRemoteWriteFailing", "ticket",
              failing("clew_querier_remote_write_requests_total", "failed|refused", "result"),
              "Clew: remote write fails",
              "Requests to the receiver keep ending as {{ $labels.result }}. Failed ones are sent again; "
              "the samples of refused ones are lost.", "15m"),
        alert("ClewRemoteWriteBehind", "ticket",
              f"max by ({BY}) (clew_querier_remote_write_lag_seconds) > 600",
              "Clew: remote write is behind",
              "The receiver lacks the metrics of the last {{ $value | humanizeDuration }}.", "15m"),
        alert("ClewSloEvaluationFailing", "page", failing("clew_querier_slo_evaluations_total", "failed"),
              "Clew: the SLOs of services are not monitored",
              "Clew cannot evaluate them, or no Alertmanager accepts their alerts.", "15m"),
        alert("ClewAlertmanagerFailing", "ticket", failing("clew_querier_alertmanager_requests_total", "failed"),
              "Clew: an Alertmanager does not accept alerts",
              "The log of the querier names it, with the reason.", "15m"),
        alert("ClewWatchFailing", "ticket", failing("clew_querier_watch_evaluations_total", "failed"),
              "Clew: some tenants are not watched for incidents",
              "The log of the querier names them, with the reason.", "15m"),
        alert("ClewWatchBehind", "ticket", f"max by ({BY}) (clew_querier_watch_lag_seconds) > 300",
              "Clew: incidents are noticed late",
              "The watcher is {{ $value | humanizeDuration }} behind.", "15m"),
        alert("ClewWebhookFailing", "ticket", failing("clew_querier_webhook_requests_total", "failed", "receiver"),
              "Clew: a webhook does not accept notifications of incidents",
              "The log of the querier has the reason.", "15m"),
        alert("ClewSloFileInvalid", "ticket", f"max by ({BY}) (clew_querier_slo_errors) > 0",
              "Clew: some SLOs cannot be read",
              "Their files have {{ $value }} errors, which GET /api/slos lists.", "15m"),
        alert("ClewFileHandles", "ticket", "process_open_fds{job=\"clew\"} / process_max_fds > 0.8",
              "Clew: a process is about to run out of file descriptors",
              "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of them.", "10m"),
        alert("ClewCertificateEnds", "ticket",
              "clew_tls_certificate_expiry_timestamp_seconds - time() < 3 * 86400",
              "Clew: a certificate is not renewed",
              "The certificate of port {{ $labels.port }} on {{ $labels.instance }} expires in "
              "{{ $value | humanizeDuration }}. After that, connections fail.", "1h"),
        alert("ClewClockWrong", "ticket",
              f"max by ({BY}) (clew_metastore_clock_offset_seconds) > 60",
              "Clew: the clock of a node is wrong",
              "It differs from the others by {{ $value | humanizeDuration }}. clew cluster status "
              "names the node.", "5m"),
        alert("ClewRetentionHeld", "ticket", f"max by ({BY}) (clew_metastore_drops_held) > 0",
              "Clew: retention waits for a clock to be confirmed",
              "{{ $value }} blocks have expired according to a single clock, which may be wrong.", "1h"),
        alert("ClewRetentionPaused", "ticket", f"max by ({BY}) (clew_metastore_retention_paused) > 0",
              "Clew: retention and sampling are paused since a restore",
              "The bucket grows until an operator has checked the settings of tenants and run "
              "clew catalog resume.", "15m"),
        alert("ClewProbeWrong", "page",
              f'sum by ({BY}, check) (increase(clew_probe_checks_total{{outcome="wrong"}}[15m])) > 0',
              "Clew: a response is wrong",
              "The check {{ $labels.check }} of clew probe found something that was never written, or "
              "twice."),
        alert("ClewProbeAbsent", "ticket", "absent(clew_probe_checks_total)",
              "Clew: the prober is down", "clew probe does not run, or Prometheus does not reach it.",
              "15m"),
    ]


def alerts():
    burns = [each for slo in SLOS for each in burn(*slo)]
    return {"groups": [{"name": "clew-objectives", "rules": burns},
                       {"name": "clew-causes", "rules": causes()}]}


HEAD = "# Made by helm/monitoring/rules.py.\n"


def main():
    stale = []
    for name, made in (("recording.yaml", recording()), ("alerts.yaml", alerts())):
        path = CHART / "rules" / name
        text = HEAD + yaml.safe_dump(made, sort_keys=False, width=100, allow_unicode=True)
        if "--check" in sys.argv:
            if not path.exists() or path.read_text() != text:
                stale.append(name)
        else:
            path.write_text(text)
    if stale:
        raise SystemExit(f"not current, run python helm/monitoring/rules.py: {', '.join(stale)}")


if __name__ == "__main__":
    main()
