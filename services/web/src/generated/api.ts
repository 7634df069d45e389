// Written by `make generate` from libs/base/api. Do not edit.

export type AddedOrRemovedSpan = { target: PatchTarget, span: PatchSpan, };

/**
 * The body of `/api/alert-rules/{name}`.
 */
export type AlertRuleDefinition = {
/**
 * A TraceQL metrics query, such as `{ status = error } | count_over_time() > 5`. Each series
 * that it returns is an alert.
 */
query: string,
/**
 * The whole minutes that an evaluation covers, up to `1d`. By default, `5m`.
 */
window?: string,
/**
 * How long the query must keep returning a series before it fires, up to `1h`. By default, `0m`.
 */
for?: string,
/**
 * By default, `ticket`.
 */
severity?: AlertSeverity,
/**
 * By default, the owner of the service that the query or the series names.
 */
owner?: string, description?: string,
/**
 * Counts only spans of this deployment environment.
 */
environment?: string,
/**
 * Counts only spans of this `service.namespace`.
 */
namespace?: string,
/**
 * Also fires if no span in the window matches the filters of the query.
 */
no_data?: boolean, };

/**
 * The times at which the rule would have fired.
 */
export type AlertRulePreview = {
/**
 * The latest first.
 */
periods: Array<FiringPeriod>, periods_total: number,
/**
 * Only in incomplete responses.
 */
status?: PartialStatus,
/**
 * What is missing or estimated, and why.
 */
message?: string, };

/**
 * Show when an alert rule would have fired in the last day, without saving it
 *
 * The preview evaluates the query once per window, and a rule does so once a minute. So a rule may
 * also fire for a peak that the preview divides between two windows.
 */
export type AlertRulePreviewQuery = {
/**
 * A TraceQL metrics query.
 */
query: string,
/**
 * By default, `5m`.
 */
window?: string,
/**
 * By default, `0m`.
 */
for?: string,
/**
 * Only this deployment environment. `<none>` selects the services without one.
 */
environment?: string,
/**
 * Only this `service.namespace`. `<none>` selects the services without one.
 */
namespace?: string, };

export type AlertRuleReport = { name: string, definition: AlertRuleDefinition, state: AlertRuleState,
/**
 * Why the last evaluation has failed, or is partial. No alert ends until that is over.
 */
problem?: string, alerts: Array<RuleAlert>, };

/**
 * How a rule is doing: the first of these that applies.
 */
export type AlertRuleState = "firing" | "unknown" | "pending" | "inactive";

/**
 * Get the state of all alert rules
 */
export type AlertRulesQuery = {
/**
 * Only the rule with this name.
 */
name?: string, };

/**
 * The rules, those that need attention first.
 */
export type AlertRulesResponse = { rules: Array<AlertRuleReport>, };

/**
 * How urgent an incident or the alert of an SLO is.
 */
export type AlertSeverity = "ticket" | "page";

/**
 * A value of OTLP. At most one of the properties is set.
 */
export type AnyValue = { stringValue?: string, boolValue?: boolean, intValue?: Int64, doubleValue?: Double, bytesValue?: string, arrayValue?: ArrayValue, kvlistValue?: KeyValueList, };

export type ArrayValue = { values?: Array<AnyValue>, };

/**
 * Which span of an affected request has an attribute.
 */
export type AttributeOwner = "span" | "request" | "trace";

/**
 * The keys and values of one attribute.
 */
export type AttributeUsage = {
/**
 * `resource`, `span`, `event`, `link` or `log`. The body of a log record is its `message`.
 */
scope: string, key: string,
/**
 * About how often it was sent.
 */
count: number,
/**
 * Up to three services that each send at least a tenth of its bytes.
 */
services: Array<string>, rule?: SuggestedRule, bytes: number,
/**
 * Whether the bytes are an estimate. Those of attributes always are.
 */
estimated: boolean,
/**
 * The bytes in each step.
 */
series: Array<number>,
/**
 * The bytes in a range of the same length just before, if that is known.
 */
previous_bytes?: number, };

/**
 * Whether all requests of a kind succeed, some, or none.
 */
export type Availability = "full" | "partial" | "none";

/**
 * The body of `/api/boards/{name}`: titled queries in an order.
 */
export type Board = { description?: string,
/**
 * The time range with which the board opens, such as `6h`.
 */
since?: string, panels: Array<BoardPanel>, };

export type BoardPanel = { title: string,
/**
 * TraceQL. A metrics query is shown as a chart, and a search as a list of traces.
 */
query: string, };

export type BuildInfo = {
/**
 * The version of Tempo or Prometheus whose API Clew has.
 */
version: string, revision: string,
/**
 * `clew-` and the version of Clew.
 */
branch: string, buildDate: string, buildUser: string, goVersion: string, };

/**
 * An affected and a normal request of the same kind, each with the span to look at.
 */
export type CauseExamples = { bad?: SpanReference, normal?: SpanReference, };

/**
 * The requests that suffer most from a cause, and a figure of theirs that moved.
 */
export type CauseImpact = {
/**
 * The service in which they enter or, if no whole request shows the cause, the cause's
 * service.
 */
service: string,
/**
 * Empty for all requests of the service.
 */
operation: string, figure: RequestMetric, unit: CauseUnit, from: number, to: number,
/**
 * Their number while the cause lasted, including those that went well.
 */
requests: number,
/**
 * For `error_rate`, how many of them failed.
 */
failed?: number,
/**
 * The spans of which `to` is the figure. Absent if no query selects them, as in a sample.
 */
spans?: LinkedCount,
/**
 * For a rate, those of them that failed or were rejected.
 */
bad_spans?: LinkedCount, };

/**
 * How a cause made requests slower, or fail.
 */
export type CauseKind = "own_time" | "call" | "more_calls" | "mix" | "error" | "queue" | "wait" | "traffic" | "more_tokens";

/**
 * A cause with its evidence. One pair of `from_` and `to_` has the value before and now, where it
 * is worst.
 */
export type CauseReport = { service: string, kind: CauseKind, operation: string,
/**
 * The caller if calls are the problem, or the producer of a queue. Otherwise empty.
 */
caller: string, about?: Symptom, since: string, until: string,
/**
 * True if it ended at `until`, before the end of the time range.
 */
ended?: boolean,
/**
 * Only in a diagnosis: true if a rule mutes it, or if it is a routine. Nobody is notified of it.
 */
expected?: boolean,
/**
 * This cause in at most 100 characters.
 */
headline: string,
/**
 * This cause and its evidence in one sentence.
 */
summary: string,
/**
 * Where to look for the reason, such as `its exporter and the collector`, if the evidence tells.
 */
advice?: string,
/**
 * For `wait`, the service whose calls are waited for.
 */
callee?: string,
/**
 * For `queue`, its name.
 */
queue?: string,
/**
 * The mean time that the cause adds to a request.
 */
ms_per_request?: number,
/**
 * The part of `ms_per_request` that belongs to no other cause.
 */
exclusive_ms_per_request?: number,
/**
 * An estimate of the requests that were slower, failed, late or missing because of it.
 */
requests_hit?: number,
/**
 * For `traffic`, true if the calls to the service still succeed, and only its spans are missing.
 */
spans_missing?: boolean,
/**
 * For `error`, true if the service rejects requests: with a 4xx, or the like in gRPC, Connect or JSON-RPC.
 */
rejected?: boolean,
/**
 * Set if the `from_` and `to_` figures are only those of the requests to this endpoint.
 */
endpoint?: string,
/**
 * The share of the total change.
 */
share: number,
/**
 * The part of `share` that belongs to no other cause. Those of one `about` add up to at most
 * 1.
 */
exclusive_share?: number, affected?: CauseImpact, series?: FigureSeries, from_ms?: number, to_ms?: number, from_calls?: number, to_calls?: number, from_share?: number, to_share?: number, from_rate?: number, to_rate?: number, from_per_minute?: number, to_per_minute?: number,
/**
 * The pair of `from_` and `to_` as text.
 */
change: string, release?: Release, exception?: string, status?: string,
/**
 * The message of the exception in a typical failure.
 */
message?: string,
/**
 * The innermost exception that `exception` wraps, with its message.
 */
root_cause?: string,
/**
 * Where that failure began: the top frame of the application, with its file and line.
 */
frame?: string,
/**
 * Whether the calls are repeated after they have failed.
 */
retried?: boolean,
/**
 * The duration after which the failed spans give up, if they time out.
 */
timeout_ms?: number,
/**
 * The name of a span within the visit or call that has most of the added time.
 */
slow_span?: string,
/**
 * The database query that has most of the added time, calls or failures.
 */
statement?: string,
/**
 * For `call`, true if the added time passes before the service starts on a request.
 */
waits_for_server?: boolean, only: Array<DistinctiveValue>,
/**
 * Whether the first two values of `only` are needed together.
 */
combination: boolean,
/**
 * TraceQL that finds the affected spans.
 */
query: string,
/**
 * These spans, from the second at which the cause began.
 */
spans?: LinkedCount,
/**
 * The failed, rejected or slow requests whose share `headline` gives to this cause.
 */
harmed_requests?: LinkedCount, examples: CauseExamples, slow_traces: Array<string>, normal_traces: Array<string>,
/**
 * Left out if there is none, like `environment`.
 */
namespace?: string, environment?: string, };

/**
 * The unit of a figure that has changed.
 */
export type CauseUnit = "ms" | "calls" | "share" | "rate" | "per_minute" | "tokens";

/**
 * Divides the added time or failures of requests among services. Unlike a cause, a share need not be
 * significant.
 */
export type ChangeBreakdown = {
/**
 * The largest first.
 */
services: Array<ServiceShare>,
/**
 * The share that none of them has.
 */
unplaced: number, };

/**
 * List releases, and what appeared or vanished
 *
 * The time range and the baseline can each be up to 31 days long.
 */
export type ChangesQuery = {
/**
 * Only this service, and its dependencies in both directions.
 */
service?: string,
/**
 * Leaves the other lists empty, which is much quicker.
 */
releases_only?: boolean,
/**
 * Compares whole hours, which is much quicker for a long range.
 */
hourly?: boolean,
/**
 * The start of a normal time to compare with; by default, at least the hour before the range.
 */
baseline_start?: string,
/**
 * Its end. Required with `baseline_start`.
 */
baseline_end?: string,
/**
 * The start of the time range; by default, an hour before its end.
 */
start?: string,
/**
 * The end of the time range; by default, now.
 */
end?: string,
/**
 * The length: from `start`, or else up to `end` or now. It is ignored if both ends are given.
 */
since?: string,
/**
 * Only this deployment environment. `<none>` selects the services without one.
 */
environment?: string,
/**
 * Only this `service.namespace`. `<none>` selects the services without one.
 */
namespace?: string, };

/**
 * The changes within a time range. Each `_total` is the length of a list before it was cut.
 */
export type ChangesResponse = { start: string, end: string, baseline_start: string, baseline_end: string, step_seconds: number,
/**
 * The newest first. One that began before the range is listed while it is a canary, or is worse.
 */
releases: Array<ComparedRelease>, releases_total: number, services: Array<PresenceEvent>, services_total: number, dependencies: Array<PresenceEvent>, dependencies_total: number, operations: Array<PresenceEvent>, operations_total: number,
/**
 * Whether some figures are extrapolated from sampling weights.
 */
estimated: boolean,
/**
 * Set if the service, namespace, environment or tenant has no spans: what may have been meant.
 */
suggestion?: string,
/**
 * Only in incomplete responses.
 */
status?: PartialStatus,
/**
 * What is missing or estimated, and why.
 */
message?: string, };

export type ClusterClocks = {
/**
 * Whether the clocks of most nodes agree.
 */
agreed: boolean,
/**
 * Whether there is only the clock of the metastore's leader.
 */
alone: boolean,
/**
 * The time in which no node was running, which retention does not count.
 */
uncounted_seconds: number,
/**
 * The blocks that retention holds back.
 */
held: number, bucket_ahead_seconds: number | null, };

export type ClusterHealth = "healthy" | "degraded" | "down";

export type ClusterNode = { node: string, addr: string, zone: string, capacity: number,
/**
 * `active` or `draining`.
 */
state: string, alive: boolean, leaving: boolean, silent_ms: number | null, replica: number | null, clock_ahead_seconds: number | null, disk: NodeDisk | null, feature_levels: NodeFeatureLevels | null, };

export type ClusterProblem = {
/**
 * A clause, without a capital or a full stop.
 */
summary: string,
/**
 * What to do. Commands and settings are in backticks.
 */
advice: string,
/**
 * The name of the alert whose section in `docs/runbooks.md` applies.
 */
runbook: string,
/**
 * The message of the system that has failed.
 */
error: string | null, };

export type ClusterReplica = { replica: number, node: string,
/**
 * `leader`, `voter`, `joining` or `leaving`.
 */
role: string, last_index: number | null, applied_index: number | null, };

export type ClusterShard = { shard: number, incarnation: number, term: number | null, watermark: number, healthy: boolean,
/**
 * Absent if the shard is healthy.
 */
health?: ShardHealth, settled: boolean,
/**
 * The number of entries that the slowest replica lacks.
 */
lag: number | null, replicas: Array<ClusterReplica>, };

export type ClusterStatus = { cluster: string | null, revision: number, metastore: MetastoreStatus, feature_level: FeatureLevelStatus, clocks: ClusterClocks | null, retention: RetentionStatus, generations: Array<GenerationStatus>, nodes: Array<ClusterNode>, shards: Array<ClusterShard>, };

/**
 * Whether a cluster works, and what to do if it does not.
 */
export type ClusterVerdict = { health: ClusterHealth,
/**
 * The health and the first problem, as a sentence.
 */
headline: string, writes: Availability, queries: Availability, durability: Durability,
/**
 * How many more nodes may fail, whichever they are, before writes or queries do.
 */
failures_tolerated: number,
/**
 * The four fields above and the age of the topology, as sentences.
 */
effects: Array<string>,
/**
 * The most urgent comes first.
 */
problems: Array<ClusterProblem>,
/**
 * The node that has asked the others. One that is cut off from them sees an outage.
 */
observer: string, checked_at: string,
/**
 * If the metastore has no leader, how long ago it last confirmed the nodes and shards.
 */
topology_age_seconds: number | null, };

export type ComparedOperation = { operation: string, verdict: ReleaseVerdict, old: VersionStats, new: VersionStats,
/**
 * The requests of the new version. Absent if it had none, or if no query can find them.
 */
spans?: LinkedCount, };

/**
 * A release, with the new version compared to the old one.
 */
export type ComparedRelease = {
/**
 * Its share of the latest traffic of the service in this environment.
 */
share: number,
/**
 * Its share in each step from `start`. Null without traffic.
 */
series: Array<number | null>, verdict: ReleaseVerdict,
/**
 * The verdict in words, such as `no clear difference`.
 */
verdict_text: string,
/**
 * Those that differ first, then the busiest.
 */
operations: Array<ComparedOperation>, operations_total: number,
/**
 * Only if the new version calls language models.
 */
llm_usage?: ComparedUsage, service: string, namespace?: string,
/**
 * Empty if the spans name none.
 */
environment: string, version: string,
/**
 * The version that it replaced. Empty if the spans had no version before.
 */
previous_version: string,
/**
 * The attribute with the version, in TraceQL syntax.
 */
attribute: string,
/**
 * Whether the version was seen before the previous one.
 */
rollback: boolean, since: string, };

export type ComparedUsage = { old: VersionUsage, new: VersionUsage, };

/**
 * How long messages waited, from the end of the producer's span to the start of the consumer's.
 */
export type ConsumerLag = {
/**
 * Over the whole range.
 */
mean_ms: number | null,
/**
 * The mean in each step.
 */
series_ms: Array<number | null>,
/**
 * Whether it is estimated from a sample, as for producers in other traces.
 */
sampled: boolean, kind: NodeKind, name: string,
/**
 * Left out if there is none, like `environment`.
 */
namespace?: string, environment?: string, };

/**
 * The rules that apply to a tenant now.
 */
export type CurrentSamplingRules = { source: SamplingRulesSource, rules: Array<string>, bytes_per_day?: NumberOrText,
/**
 * For rules that were set by API: their version, for `If-Match`.
 */
etag?: string,
/**
 * For rules that were set by API: those in the settings, which apply again once they are removed.
 */
overridden_rules?: Array<string>, };

export type DeletionList = { deletions: Array<DeletionStatus>, };

/**
 * What was deleted or, in a dry run, would be.
 */
export type DeletionResponse = { dryRun: boolean, traces: number,
/**
 * Whether more traces match than `traces` says.
 */
more: boolean,
/**
 * Some of the traces.
 */
traceIDs: Array<string>,
/**
 * The IDs of the deletions that were recorded.
 */
deletions: Array<number>,
/**
 * Only in a dry run for `series`.
 */
series?: number,
/**
 * Whether there may be more series.
 */
moreSeries?: boolean,
/**
 * The sampling rules, mute rules and documents that still contain a deleted value.
 */
warnings?: Array<string>, };

/**
 * A pending or finished deletion.
 */
export type DeletionStatus = { id: number,
/**
 * The query with `?` in place of its values.
 */
query: string, wholeTenant: boolean, tracesNamed: number,
/**
 * 0 unless it deletes series.
 */
seriesNames: number, requestedUnixNano: Uint64, done: boolean, doneUnixNano: Uint64, tracesRemoved: number, spansRemoved: number, };

/**
 * Find out why requests are slow or fail
 *
 * A range of more than six hours is compared in steps of several minutes.
 */
export type DiagnoseQuery = {
/**
 * Only calls of this service, and what they lead to.
 */
service?: string,
/**
 * A TraceQL filter for the affected requests, instead of `service`.
 */
q?: string,
/**
 * The name of an SLO, to explain its bad requests. `service` then selects among SLOs of this
 * name.
 */
slo?: string,
/**
 * By default, whatever got worse.
 */
about?: Symptom,
/**
 * The quantile of the durations in `changed`: more than 0, and less than 1.
 */
quantile?: number,
/**
 * If the time range has many spans, reads about a fifth as many traces for each cause. It may then
 * miss an attribute that the affected requests share.
 */
quick?: boolean,
/**
 * The start of a normal time to compare with; by default, at least the hour before the range.
 */
baseline_start?: string,
/**
 * Its end. Required with `baseline_start`.
 */
baseline_end?: string,
/**
 * The start of the time range; by default, an hour before its end.
 */
start?: string,
/**
 * The end of the time range; by default, now.
 */
end?: string,
/**
 * The length: from `start`, or else up to `end` or now. It is ignored if both ends are given.
 */
since?: string,
/**
 * Only this deployment environment. `<none>` selects the services without one.
 */
environment?: string,
/**
 * Only this `service.namespace`. `<none>` selects the services without one.
 */
namespace?: string, };

/**
 * What changed, and why.
 */
export type DiagnoseResponse = { start: string, end: string, changed: RequestChange,
/**
 * The most harmful first, and those that are over last. Empty if nothing stands out.
 */
causes: Array<CauseReport>,
/**
 * The number of lesser causes that `causes` has no room for.
 */
causes_left_out?: number,
/**
 * The share of the change that the causes explain.
 */
explained: number,
/**
 * The result as an engineer would say it, in at most 100 characters.
 */
headline: string,
/**
 * The result in one sentence, with its most telling details and a second fault.
 */
verdict: string,
/**
 * Where the change in `changed` is, if requests got slower or failed more often.
 */
breakdown?: ChangeBreakdown,
/**
 * The one that `verdict` and `changed` are about, if there are several.
 */
environment?: string,
/**
 * What may have been meant, if the service, the scope or the tenant has no spans.
 */
suggestion?: string,
/**
 * True if counts are estimates, because senders sample.
 */
estimated?: boolean,
/**
 * That of the first cause.
 */
affected?: CauseImpact,
/**
 * That of the first cause or, without causes, of all requests.
 */
series?: FigureSeries,
/**
 * Only if all traffic has stopped.
 */
silent_since?: string,
/**
 * The latest markers from half an hour before `start` to `end`, the oldest first.
 */
markers?: Array<MarkerReport>,
/**
 * Only in incomplete responses.
 */
status?: PartialStatus,
/**
 * What is missing or estimated, and why.
 */
message?: string, };

export type DiffRequest = { base: DiffTarget, compare: DiffTarget, format?: string, };

/**
 * A trace. The time range is validated, and otherwise ignored.
 */
export type DiffTarget = { traceId: string, start?: NumberOrText, end?: NumberOrText, };

/**
 * An attribute value that affected requests have, and others don't.
 */
export type DistinctiveValue = { attribute: string, value: string,
/**
 * Its share of the affected requests, minus its share of the others.
 */
lift: number, on: AttributeOwner,
/**
 * The service of the span that has it.
 */
service: string,
/**
 * Its share of the requests in the baseline. Absent unless that has changed.
 */
from_share?: number, to_share?: number,
/**
 * The affected spans that go with this value.
 */
spans?: LinkedCount, };

export type DocumentKind = "slo" | "alert_rule" | "board" | "marker" | "failure_rule";

export type DocumentReport = { kind: DocumentKind, name: string,
/**
 * The current one first. Without the parameter `name`, it is the only one.
 */
versions: Array<DocumentVersionReport>, };

export type DocumentVersionReport = { content: Record<string, unknown>,
/**
 * For the header `If-Match`.
 */
etag: string, author?: string,
/**
 * Absent for an SLO from before the upgrade to release 0.6.
 */
time?: string, };

/**
 * List SLOs, alert rules, boards, markers and failure rules as they were written
 *
 * SLOs from the files in `querier.slo.path` are not among them.
 */
export type DocumentsQuery = {
/**
 * By default, all kinds.
 */
kind?: DocumentKind,
/**
 * Only the documents with this name, with their earlier versions.
 */
name?: string, };

/**
 * The documents, sorted by kind and name.
 */
export type DocumentsResponse = { documents: Array<DocumentReport>, };

/**
 * A number, or `NaN`, `Infinity` or `-Infinity` as a string.
 */
export type Double = number | string;

/**
 * Where the accepted spans are that have not reached the bucket yet.
 */
export type Durability = "replicated" | "single_copy" | "unconfirmed";

export type EntryPointCount = { service: string, operation: string, count: number,
/**
 * Left out if there is none, like `environment`.
 */
namespace?: string, environment?: string, };

/**
 * Failures that began in the same operation, with the same exception, frames and message.
 */
export type ErrorGroupSummary = {
/**
 * The same in every response.
 */
id: string, service: string, operation: string,
/**
 * Empty if the spans have none.
 */
exception_type: string,
/**
 * The start of the message, with `*` for the parts that vary.
 */
message: string,
/**
 * The message of the first example, up to 1,000 characters.
 */
example_message: string,
/**
 * The top frames of the application, the innermost first.
 */
frames: Array<string>,
/**
 * Whether the type and the message are unknown, because no span of the group could be read.
 */
unavailable: boolean, count: number, baseline_count: number,
/**
 * Whether the counts of this group are estimates.
 */
sampled: boolean,
/**
 * Not seen for a week or, if the request chose a baseline, not seen in that.
 */
new: boolean, trend: ErrorTrend,
/**
 * The count in each step, from `start`.
 */
series: Array<number>,
/**
 * In the time range or the baseline.
 */
first_seen: string, last_seen: string,
/**
 * The ten most frequent.
 */
versions: Array<VersionCount>,
/**
 * The ten most frequent endpoints of the requests that had the failures.
 */
entry_points: Array<EntryPointCount>,
/**
 * The newest failures from up to three traces.
 */
examples: Array<SpanReference>,
/**
 * TraceQL that finds the failed spans.
 */
query: string,
/**
 * Those of them that `count` has: in the time range, and not only passing a failure on.
 */
spans?: LinkedCount,
/**
 * The server without spans that the failed call went to.
 */
peer?: string,
/**
 * True for occasional rejections, such as 404s, that only the client takes for failures, and that are
 * neither new nor rising.
 */
ordinary?: boolean,
/**
 * The rule that mutes it.
 */
mute?: MuteReport,
/**
 * Left out if there is none, like `environment`.
 */
namespace?: string, environment?: string, };

/**
 * How the frequency of a group has changed.
 */
export type ErrorTrend = "new" | "rising" | "steady" | "falling" | "rare";

/**
 * List failures, grouped by where they began
 *
 * The time range and the baseline can each be up to 31 days long.
 */
export type ErrorsQuery = {
/**
 * Only failures that began in this service.
 */
service?: string,
/**
 * Only failed calls to this database, host or queue.
 */
peer?: string,
/**
 * Only failures in traces that match this TraceQL filter.
 */
q?: string,
/**
 * The maximum number of groups.
 */
limit?: number,
/**
 * Counts whole hours, which is much quicker for a long range.
 */
hourly?: boolean,
/**
 * Leaves out the versions and entry points of groups, which is quicker.
 */
brief?: boolean,
/**
 * Lists only the groups that are new or rising. The totals still count all.
 */
growing_only?: boolean,
/**
 * The start of a normal time to compare with; by default, at least the hour before the range.
 */
baseline_start?: string,
/**
 * Its end. Required with `baseline_start`.
 */
baseline_end?: string,
/**
 * The start of the time range; by default, an hour before its end.
 */
start?: string,
/**
 * The end of the time range; by default, now.
 */
end?: string,
/**
 * The length: from `start`, or else up to `end` or now. It is ignored if both ends are given.
 */
since?: string,
/**
 * Only this deployment environment. `<none>` selects the services without one.
 */
environment?: string,
/**
 * Only this `service.namespace`. `<none>` selects the services without one.
 */
namespace?: string, };

/**
 * The failures within a time range.
 */
export type ErrorsResponse = { start: string, end: string, baseline_start: string, baseline_end: string, step_seconds: number,
/**
 * The failures in all groups, including those beyond `limit`.
 */
total: number, groups_total: number,
/**
 * Whether some counts are estimates, because not all failures could be read.
 */
sampled: boolean,
/**
 * Whether counts use the weights of senders that sample.
 */
estimated: boolean,
/**
 * What to try instead, if the service, the scope or the tenant has no spans at all.
 */
suggestion?: string,
/**
 * New and rising groups first, then the most frequent, then ordinary and muted ones.
 */
groups: Array<ErrorGroupSummary>,
/**
 * Only in incomplete responses.
 */
status?: PartialStatus,
/**
 * What is missing or estimated, and why.
 */
message?: string, };

/**
 * The plan of a query, and the cost of each step.
 */
export type ExplainedQuery = {
/**
 * The query as it was parsed.
 */
query: string, plan: Array<string>, steps: Array<ExplainedStep>, };

export type ExplainedStep = { step: string,
/**
 * The number of sources (heads or blocks) that were read.
 */
places: number, candidates: number, kept: number, inspectedTraces: number, inspectedSpans: number, inspectedBytes: number, reads: number, readBytes: number, micros: number, };

/**
 * The body of `/api/failure-rules/{name}`: the status that some spans get when they arrive.
 */
export type FailureRuleDefinition = {
/**
 * A TraceQL filter on the fields of one span.
 */
filter: string, status: FailureRuleStatus, description?: string, };

/**
 * `error` makes a span a failure, and `ok` makes it none.
 */
export type FailureRuleStatus = "error" | "ok";

/**
 * One symptom of one service, or the silence of an environment. Receivers and mute rules go by faults.
 */
export type FaultReport = {
/**
 * Empty if all traffic has stopped.
 */
service: string, namespace: string, environment: string, symptom: Symptom, state: FaultState, severity: AlertSeverity,
/**
 * The owner of its service. For a database or a host, that of the caller.
 */
owner?: string,
/**
 * The ID of the rule that mutes it, or did at its end.
 */
mute?: string,
/**
 * What that rule says, as long as it exists. Lists of incidents leave it out.
 */
muted_by?: string, headline: string, onset: string,
/**
 * Absent while it is open.
 */
end?: string, };

export type FaultState = "open" | "ended" | "accepted" | "retracted";

export type FeatureLevelStatus = { level: number, next: number,
/**
 * The nodes that keep the level from rising.
 */
held_by: Array<string>, };

/**
 * A figure over time.
 */
export type FigureSeries = { figure: RequestMetric, unit: CauseUnit, start: string, step_seconds: number,
/**
 * Null where there is no data.
 */
values: Array<number | null>,
/**
 * The normal value.
 */
baseline: number, onset: string | null, };

export type FiringPeriod = { labels: Record<string, string>,
/**
 * The first evaluation at which it fires.
 */
start: string,
/**
 * The first at which it no longer does. Absent if it still fires.
 */
end?: string, };

/**
 * A generation of the shard map.
 */
export type GenerationStatus = { generation: number, shards: number, };

/**
 * The first of these that applies.
 */
export type Health = "failing" | "lagging" | "slower" | "healthy";

export type HealthResponse = { verdict: ClusterVerdict,
/**
 * As the same node sees it. `metastore.leader` is empty if there is none.
 */
cluster: ClusterStatus, };

/**
 * The ID of a span, as 16 hexadecimal digits.
 */
export type HexSpanId = string;

/**
 * All occurrences of one kind of problem.
 */
export type ImportProblem = {
/**
 * A stable name, such as `invalid_trace_id`, `truncated` or `unknown_format`.
 */
reason: string,
/**
 * How often it occurred.
 */
count: number,
/**
 * The spans that are lost. 0 if they cannot be counted.
 */
spans: number,
/**
 * Describes the first occurrence.
 */
message: string, };

/**
 * What was stored, and what was skipped.
 */
export type ImportResponse = {
/**
 * The spans that were stored.
 */
spans: number,
/**
 * The log records that were stored.
 */
log_records: number, traces: number,
/**
 * False if there are more traces than were counted.
 */
traces_exact: boolean, start: string | null, end: string | null,
/**
 * What was added to every timestamp.
 */
shift_ms: number, first_traces: Array<TracePreview>, formats: Array<string>,
/**
 * What is lost.
 */
skipped: Array<ImportProblem>, warnings: Array<ImportProblem>, };

/**
 * Faults that belong together, with their causes and their impact.
 */
export type IncidentReport = {
/**
 * 16 hexadecimal digits.
 */
id: string,
/**
 * Only with multitenancy.
 */
tenant?: string,
/**
 * Empty if the spans name none.
 */
environment: string, state: IncidentState,
/**
 * That of its most urgent open fault. After its end, the highest that it had.
 */
severity: AlertSeverity,
/**
 * The owner of its most urgent fault.
 */
owner?: string,
/**
 * Only if all of its open faults are muted, or were at its end: the rule of the most urgent.
 */
mute?: MuteReport,
/**
 * Only if all traffic has stopped: in which environments. Such an incident has no causes.
 */
silent_environments?: Array<string>,
/**
 * What is wrong now or, after its end, what happened. It has at most 100 characters.
 */
headline: string,
/**
 * What happened, in one sentence.
 */
verdict: string, onset: string,
/**
 * Absent while it is open.
 */
end?: string,
/**
 * From the onset to the end, or to the current minute.
 */
duration_seconds: number,
/**
 * The normal time that it is compared with for as long as it lasts.
 */
baseline_start: string, baseline_end: string,
/**
 * In the order in which they were noticed.
 */
faults: Array<FaultReport>,
/**
 * The most urgent first. Its `series` is the chart of the incident.
 */
causes: Array<CauseReport>,
/**
 * The endpoints that are affected most.
 */
endpoints: Array<CauseImpact>,
/**
 * An estimate of the requests that were slower, failed, late or missing.
 */
requests_hit: number,
/**
 * The release with which it began.
 */
release?: Release,
/**
 * The SLOs that are involved, each as `SERVICE/NAME`.
 */
slos: Array<string>,
/**
 * The earliest first.
 */
timeline: Array<IncidentTimelineEntry>,
/**
 * What is missing from this report, as sentences.
 */
notes: Array<string>, };

export type IncidentState = "open" | "ended" | "accepted";

/**
 * Something that happened in an incident.
 */
export type IncidentTimelineEntry = { at: string,
/**
 * What the spans show: `release`, `onset` or `recovery`. Or what Clew or a user did, such as
 * `opened`, `cause_changed`, `worsened`, `muted`, `unmuted`, `ended`, `reopened` or `accepted`.
 * Or the type of a marker: `deploy`, `flag` or `note`.
 */
kind: string, text: string, };

/**
 * List incidents
 *
 * With a time range, only those that overlap it. Unlike in other routes, the range has no default.
 */
export type IncidentsQuery = {
/**
 * Only those with this service as a cause, as its caller, or among the affected endpoints.
 */
service?: string,
/**
 * Only those that involve this SLO: `NAME`, or `SERVICE/NAME`.
 */
slo?: string,
/**
 * Only those in this state.
 */
state?: IncidentState,
/**
 * Only those with a fault of this owner. `<none>` selects those without one.
 */
owner?: string,
/**
 * Only those of this severity.
 */
severity?: AlertSeverity,
/**
 * Only those that are muted, or only the others.
 */
muted?: boolean,
/**
 * The number of incidents to return.
 */
limit?: number,
/**
 * The start of the time range; by default, an hour before its end.
 */
start?: string,
/**
 * The end of the time range; by default, now.
 */
end?: string,
/**
 * The length: from `start`, or else up to `end` or now. It is ignored if both ends are given.
 */
since?: string,
/**
 * Only this deployment environment. `<none>` selects the services without one.
 */
environment?: string,
/**
 * Only this `service.namespace`. `<none>` selects the services without one.
 */
namespace?: string, };

/**
 * The incidents that match. Those after the first 20 come without texts from spans.
 */
export type IncidentsResponse = {
/**
 * The open ones by their severity and harm, with the muted ones last. Then the others, those
 * that ended last first.
 */
incidents: Array<IncidentReport>,
/**
 * How many match, including those beyond the limit.
 */
total: number,
/**
 * How many of these are open and muted.
 */
muted: number,
/**
 * The changes that recur, and so opened no incident: the last time of each, the latest first. Only the
 * time range, the scope and `service` select among them.
 */
routines: Array<RoutineReport>,
/**
 * Why incidents may be missing or out of date at present.
 */
warning?: string, };

export type InstantSeries = { labels: Array<KeyValue>, value: Double, };

/**
 * From the most to the least urgent.
 */
export type InstrumentationFault = "secret" | "missing_error_status" | "span_id_conflict" | "lost_context" | "missing_server_span" | "missing_parent" | "unknown_service" | "clock_skew" | "ids_in_names" | "traced_twice";

/**
 * A fault in the instrumentation of a service.
 */
export type InstrumentationFinding = { service: string, kind: InstrumentationFault,
/**
 * It names operations, libraries and attributes, but never their values.
 */
summary: string, remedy: string,
/**
 * The number of spans with the fault.
 */
spans: number,
/**
 * Whether only a sample of the service's spans was read, so that there may be more.
 */
sampled: boolean, example: SpanReference, rule?: SuggestedRule,
/**
 * Left out if there is none, like `environment`.
 */
namespace?: string, environment?: string, };

/**
 * A signed 64-bit integer as a string.
 */
export type Int64 = string;

/**
 * An attribute of OTLP.
 */
export type KeyValue = { key: string, value: AnyValue, };

export type KeyValueList = { values?: Array<KeyValue>, };

/**
 * Of the whole range, and accurate to 1 %.
 */
export type LatencyPercentiles = { p50_ms: number, p99_ms: number, };

/**
 * The p90 in the first half of the range, and in its last quarter.
 */
export type LatencyShift = { before_ms: number, after_ms: number,
/**
 * If set, `after_ms` is the p90 of the whole range, and `before_ms` that of the same time so many
 * days earlier: 1 or 7.
 */
compared_days_ago?: number, };

/**
 * What a link leads away from.
 */
export type LinkOrigin = "attribute" | "frame";

/**
 * A template for links from an attribute or a stack frame to another tool.
 */
export type LinkPattern = { type: LinkOrigin,
/**
 * The attribute that gets the link.
 */
key: string,
/**
 * Only frames whose path begins with this get the link. It is no part of `#{frame.path}`.
 */
prefix: string,
/**
 * With placeholders such as `#{k8s.pod.name}`.
 */
url: string,
/**
 * The label of the link, with the same placeholders. Empty: the host of the URL.
 */
text: string, };

/**
 * A number of spans, and the query that finds exactly these.
 *
 * Its other fields are parameters of `/api/search` and of `/api/metrics/query`.
 */
export type LinkedCount = {
/**
 * Each span counts with its weight. Absent if they were not counted.
 */
count?: number,
/**
 * In TraceQL.
 */
q: string,
/**
 * The spans start after this time, in seconds since 1970.
 */
start: number,
/**
 * They start no later than this.
 */
end: number,
/**
 * Only this deployment environment. `<none>` selects the services without one.
 */
environment?: string,
/**
 * Only this `service.namespace`. `<none>` selects the services without one.
 */
namespace?: string, };

export type ListenAddresses = { http: string, otlp_grpc: string, otlp_http: string, rpc: string, };

/**
 * What some calls to language models have used.
 */
export type LlmUsage = { calls: number, input_tokens: number, output_tokens: number,
/**
 * Both together, and those of calls that only report a total.
 */
tokens: number,
/**
 * The sum of what the senders report, in their currency. Null if no call has a cost.
 */
cost: number | null, calls_without_cost: number, };

export type LlmUsageGroup = {
/**
 * One for each field in `by`. Null where the calls have none.
 */
values: Array<string | null>, calls: number, input_tokens: number, output_tokens: number,
/**
 * Both together, and those of calls that only report a total.
 */
tokens: number,
/**
 * The sum of what the senders report, in their currency. Null if no call has a cost.
 */
cost: number | null, calls_without_cost: number, };

/**
 * Count the tokens and the cost of calls to language models
 *
 * Each call counts once, however many spans report it.
 */
export type LlmUsageQuery = {
/**
 * Only the calls that this service makes, passes on or leads to.
 */
service?: string,
/**
 * Only the calls in this trace. It needs no time range.
 */
trace_id?: string,
/**
 * Only the calls at or below the spans that match this TraceQL filter.
 */
q?: string,
/**
 * Up to five keys or fields, with commas, such as `model,customer.id`. By default, `model`.
 */
by?: string,
/**
 * The start of the time range; by default, an hour before its end.
 */
start?: string,
/**
 * The end of the time range; by default, now.
 */
end?: string,
/**
 * The length: from `start`, or else up to `end` or now. It is ignored if both ends are given.
 */
since?: string,
/**
 * Only this deployment environment. `<none>` selects the services without one.
 */
environment?: string,
/**
 * Only this `service.namespace`. `<none>` selects the services without one.
 */
namespace?: string, };

export type LlmUsageResponse = {
/**
 * The fields of the groups, in TraceQL.
 */
by: Array<string>, total: LlmUsage,
/**
 * Those with the most tokens first.
 */
groups: Array<LlmUsageGroup>,
/**
 * The length of `groups` before it was cut.
 */
groups_total: number,
/**
 * TraceQL that finds one span for each call.
 */
query: string,
/**
 * Only in incomplete responses.
 */
status?: PartialStatus,
/**
 * What is missing or estimated, and why.
 */
message?: string, };

/**
 * What is exchanged for tokens.
 */
export type LoginGrant = { code: string, code_verifier: string, } | { refresh_token: string, };

/**
 * The tokens of somebody who has signed in.
 */
export type LoginTokens = { user: string,
/**
 * For the header `Authorization: Bearer`.
 */
id_token: string,
/**
 * The Unix time at which the ID token expires.
 */
expires: number, refresh_token?: string, };

/**
 * The body of `/api/markers/{name}`: something that happened at a moment.
 */
export type Marker = { text: string,
/**
 * Such as `2026-01-31T12:00:00Z` or `now-5m`. By default, the time that the marker already has, or now.
 */
time?: string,
/**
 * By default, `note` with an incident, and otherwise `deploy`.
 */
type?: MarkerType,
/**
 * Without it, the marker concerns all services. The same goes for `environment` and `namespace`.
 */
service?: string, environment?: string, namespace?: string,
/**
 * The ID of the incident on which it is a note.
 */
incident?: string, };

export type MarkerReport = { name: string, time: string, type: MarkerType, text: string, service?: string, environment?: string, namespace?: string, incident?: string, author?: string, };

export type MarkerType = "deploy" | "flag" | "note";

/**
 * List the markers of a time range
 */
export type MarkersQuery = {
/**
 * Leaves out the markers of other services.
 */
service?: string,
/**
 * The start of the time range; by default, an hour before its end.
 */
start?: string,
/**
 * The end of the time range; by default, now.
 */
end?: string,
/**
 * The length: from `start`, or else up to `end` or now. It is ignored if both ends are given.
 */
since?: string,
/**
 * Only this deployment environment. `<none>` selects the services without one.
 */
environment?: string,
/**
 * Only this `service.namespace`. `<none>` selects the services without one.
 */
namespace?: string, };

/**
 * The markers, the oldest first.
 */
export type MarkersResponse = { markers: Array<MarkerReport>, };

export type MatchedSpan = { spanID: string, name?: string, startTimeUnixNano: Uint64, durationNanos: Uint64, attributes?: Array<KeyValue>, };

export type MatchedSpanSet = { spans: Array<MatchedSpan>, matched: number, attributes?: Array<KeyValue>, };

export type MatchedTrace = {
/**
 * Hexadecimal; leading zeros may be missing.
 */
traceID: string, rootServiceName?: string, rootTraceName?: string, startTimeUnixNano: Uint64, durationMs?: number,
/**
 * The first of `spanSets`, for older clients.
 */
spanSet?: MatchedSpanSet, spanSets?: Array<MatchedSpanSet>, serviceStats?: { [key in string]: ServiceSpanCounts },
/**
 * Only for sampled traces: how many traces this one stands for.
 */
weight?: number, };

export type MetastoreStatus = { leader: string, term: number, voters: Array<string>, };

/**
 * One value for each series.
 */
export type MetricsInstantResponse = { series: Array<InstantSeries>, metrics: QueryStats,
/**
 * Set if `estimate` was given, and the values are estimates.
 */
estimated?: boolean, explain?: ExplainedQuery,
/**
 * Only in incomplete responses.
 */
status?: PartialStatus,
/**
 * What is missing or estimated, and why.
 */
message?: string, };

/**
 * Series over time.
 */
export type MetricsRangeResponse = { series: Array<RangeSeries>, metrics: QueryStats,
/**
 * Set if `estimate` was given, and the values are estimates.
 */
estimated?: boolean, explain?: ExplainedQuery,
/**
 * Only in incomplete responses.
 */
status?: PartialStatus,
/**
 * What is missing or estimated, and why.
 */
message?: string, };

export type ModifiedSpan = { span: PatchSpan, changes: Array<PatchChange>, };

/**
 * What a rule mutes. All given fields must match, so `{}` mutes the whole tenant. No field may be
 * null or empty. `service`, `namespace`, `environment` and `owner` ignore letter case, and `*` in
 * them stands for any text.
 */
export type MuteFilter = {
/**
 * The ID of an incident.
 */
incident?: string,
/**
 * The ID of an error group.
 */
error_group?: string,
/**
 * The service of an incident's first cause, of an error group, or of an SLO.
 */
service?: string,
/**
 * The operation of that cause or error group.
 */
operation?: string,
/**
 * `<none>` selects the services without one, as for `environment` and `owner`.
 */
namespace?: string, environment?: string, owner?: string, };

/**
 * The rules that are in effect or will be, those that end first at the top.
 */
export type MuteList = { mutes: Array<MuteReport>, };

/**
 * A time during which a recurring rule applies.
 */
export type MutePeriod = { start: string, end: string, };

/**
 * The times between its start and its end at which a rule applies.
 */
export type MuteRecurrence = {
/**
 * A time of day, such as `22:00`.
 */
start_time: string,
/**
 * At most `24:00`. If it is before `start_time`, it is on the next day.
 */
end_time: string,
/**
 * The days on which the range begins, such as `saturday` or `monday:friday`. By default, all.
 */
weekdays?: Array<string>,
/**
 * An IANA name, such as `Europe/Berlin`. By default, UTC.
 */
time_zone?: string, };

/**
 * A rule by which nobody is notified of something.
 */
export type MuteReport = { id: string, filter: MuteFilter, start: string, end: string, recurrence?: MuteRecurrence,
/**
 * Only in `/api/mutes`: the present or next period of a recurring rule, if one is left.
 */
next_period?: MutePeriod, until_worse: boolean,
/**
 * Empty if it is not known.
 */
author: string, comment: string,
/**
 * Whether it comes from the settings, so that only an operator can remove it.
 */
configured: boolean,
/**
 * Only when a rule is added: why it may not do what was meant.
 */
warnings?: Array<string>, };

/**
 * A new rule. It needs `end`, `duration` or `until_worse`.
 */
export type MuteRequest = { filter: MuteFilter,
/**
 * In RFC 3339, like `end`. By default, now.
 */
start?: string,
/**
 * At most a year from now.
 */
end?: string,
/**
 * The time from `start`, such as `2h`, instead of `end`.
 */
duration?: string,
/**
 * The zone of a `start` or `end` without an offset. By default, that of `recurrence`, or UTC.
 */
time_zone?: string, recurrence?: MuteRecurrence,
/**
 * Leaves out incidents that do twice the harm of the worst matching one of the last day. Without
 * `end` and `duration`, the rule lasts a week.
 */
until_worse?: boolean,
/**
 * Only used without access control. Otherwise the author is the caller.
 */
author?: string, comment?: string, };

export type NodeDisk = { size_bytes: number, available_bytes: number, };

/**
 * The feature levels that a node supports.
 */
export type NodeFeatureLevels = { oldest: number, newest: number, };

/**
 * The figures of a node in each step. Durations are null without requests.
 */
export type NodeHistory = { requests: Array<number>, failures: Array<number>, p50_ms: Array<number | null>, p99_ms: Array<number | null>,
/**
 * Only queues have any. The busiest come first.
 */
consumers: Array<ConsumerLag>, kind: NodeKind, name: string,
/**
 * Left out if there is none, like `environment`.
 */
namespace?: string, environment?: string, };

export type NodeKind = "service" | "database" | "queue" | "host";

/**
 * The place of a node in an excerpt of the graph.
 */
export type NodePlacement = {
/**
 * Whether it is drawn before anything is expanded.
 */
in_overview: boolean,
/**
 * The number of its callers and dependencies in the whole graph.
 */
neighbours: number, };

/**
 * A number or a string.
 */
export type NumberOrText = number | string;

/**
 * Means over the requests of a sample.
 */
export type OperationFigures = { calls_per_request: number,
/**
 * The mean duration of one of these spans.
 */
mean_ms: number,
/**
 * The share of these spans that failed.
 */
error_rate: number,
/**
 * The time for which a request waits for these spans themselves, and not for those below.
 */
critical_ms: number,
/**
 * The same as a share of the time of the requests. Those of all nodes add up to 1.
 */
critical_share: number,
/**
 * Their share of the critical path together with the spans below them.
 */
subtree_share: number, };

/**
 * The spans with the same service and name, below the same operations.
 */
export type OperationNode = {
/**
 * 0 for the endpoint.
 */
depth: number, service: string,
/**
 * `*` stands for IDs.
 */
operation: string,
/**
 * Where these spans call, if they do. Their own time is then spent on the way, or in a server
 * that sends no spans.
 */
callee?: string, baseline?: OperationFigures, calls_per_request: number,
/**
 * The mean duration of one of these spans.
 */
mean_ms: number,
/**
 * The share of these spans that failed.
 */
error_rate: number,
/**
 * The time for which a request waits for these spans themselves, and not for those below.
 */
critical_ms: number,
/**
 * The same as a share of the time of the requests. Those of all nodes add up to 1.
 */
critical_share: number,
/**
 * Their share of the critical path together with the spans below them.
 */
subtree_share: number, };

/**
 * Show where the requests to an endpoint spend their time
 *
 * All figures are those of a sample of at most 200 traces from each period.
 */
export type OperationTreeQuery = {
/**
 * The service that handles the requests. `<none>` selects the spans without one.
 */
service: string,
/**
 * The name of its spans. By default, that of the requests which take most time in all.
 */
operation?: string,
/**
 * Only the slowest 5 % of the requests of each period.
 */
slowest?: boolean,
/**
 * Whether to add the period of the same length before. A baseline implies this.
 */
compare?: boolean,
/**
 * The start of a normal time to compare with; by default, at least the hour before the range.
 */
baseline_start?: string,
/**
 * Its end. Required with `baseline_start`.
 */
baseline_end?: string,
/**
 * The start of the time range; by default, an hour before its end.
 */
start?: string,
/**
 * The end of the time range; by default, now.
 */
end?: string,
/**
 * The length: from `start`, or else up to `end` or now. It is ignored if both ends are given.
 */
since?: string,
/**
 * Only this deployment environment. `<none>` selects the services without one.
 */
environment?: string,
/**
 * Only this `service.namespace`. `<none>` selects the services without one.
 */
namespace?: string, };

/**
 * The operations of an endpoint.
 */
export type OperationTreeResponse = { service: string, operation: string, sample: RequestSample, baseline?: RequestSample,
/**
 * Depth first, and siblings in the order in which they usually start.
 */
nodes: Array<OperationNode>,
/**
 * True if there were too many operations, so that the time of some counts for their parents.
 */
truncated?: boolean,
/**
 * What may have been meant, if there are no such requests.
 */
suggestion?: string,
/**
 * Only in incomplete responses.
 */
status?: PartialStatus,
/**
 * What is missing or estimated, and why.
 */
message?: string, };

/**
 * The spans of one name, without their resources, scopes and log records.
 */
export type OperationUsage = { service: string,
/**
 * With `*` for IDs.
 */
operation: string, spans: number, rule?: SuggestedRule,
/**
 * Left out if there is none, like `environment`.
 */
namespace?: string, environment?: string, bytes: number,
/**
 * Whether the bytes are an estimate. Those of attributes always are.
 */
estimated: boolean,
/**
 * The bytes in each step.
 */
series: Array<number>,
/**
 * The bytes in a range of the same length just before, if that is known.
 */
previous_bytes?: number, };

/**
 * What went wrong in a span, with long texts cut.
 */
export type OutlineError = { span: HexSpanId,
/**
 * The class of the exception, a status such as `HTTP 503`, or empty.
 */
errorType: string, message: string,
/**
 * The top frames of the application, the innermost first.
 */
frames: Array<string>, };

/**
 * One list for each property, as for spans.
 */
export type OutlineEvents = { span: Array<number>, name: Array<number>, time: Array<number>,
/**
 * The severity number of a log record, or -1 for another event. Only if there are records.
 */
severity?: Array<number>, };

/**
 * The parts of spans that the trace waited for, with one list for each property. They add up to the
 * duration of its longest root.
 */
export type OutlinePath = {
/**
 * Indices of spans, in the order of time.
 */
span: Array<number>,
/**
 * Nanoseconds since the start of that span.
 */
offset: Array<number>,
/**
 * Nanoseconds.
 */
duration: Array<number>, };

/**
 * The spans of a trace without attributes. Columns take a fifth of the size of a list of objects.
 */
export type OutlineResponse = { traceID: string, startTimeUnixNano: Uint64, durationNanos: number, spanCount: number, services: Array<string>, names: Array<string>, spans: OutlineSpans, events: OutlineEvents,
/**
 * The indices of the spans with links to other traces.
 */
links: Array<number>,
/**
 * The spans of the outline that have displaced a different span with the same ID and kind, if any.
 */
conflicts?: Array<HexSpanId>,
/**
 * Only with `logs=true`.
 */
logs?: TraceLogs,
/**
 * Only with `errors=true`: the first 1,000 spans that have an exception or say why they failed.
 */
errors?: Array<OutlineError>,
/**
 * Only with `errors=true`, and if a span has failed: where the failure of the trace began.
 */
origin?: OutlineError,
/**
 * Only with `criticalPath=true`.
 */
criticalPath?: OutlinePath,
/**
 * Only for sampled traces: how many traces this one stands for.
 */
weight?: number,
/**
 * Only in incomplete responses.
 */
status?: PartialStatus,
/**
 * What is missing or estimated, and why.
 */
message?: string, };

/**
 * One list for each property. Spans are in depth-first order, and siblings are sorted by start.
 */
export type OutlineSpans = { id: Array<HexSpanId>,
/**
 * The index of the parent: -1 for a root, -2 if it is not in the outline.
 */
parent: Array<number>,
/**
 * The number of descendants that `limit` left out.
 */
hidden: Array<number>,
/**
 * Indices into `services`.
 */
service: Array<number>,
/**
 * Indices into `names`.
 */
name: Array<number>,
/**
 * What a client, producer or consumer span talks to: an index into `names`, or -1.
 */
peer: Array<number>,
/**
 * The host, pod or instance that reported the span: an index into `names`, or -1.
 */
host: Array<number>, kind: Array<number>, status: Array<number>,
/**
 * Nanoseconds since `startTimeUnixNano`.
 */
start: Array<number>,
/**
 * Nanoseconds.
 */
duration: Array<number>, };

export type PartialStatus = "PARTIAL";

/**
 * A trace ID in a pasted text, such as a `traceparent`, a link or a line of a log.
 */
export type PastedTrace = {
/**
 * 32 hexadecimal digits.
 */
traceId: string,
/**
 * The span that the text names along with it.
 */
spanId?: string,
/**
 * False if it may just as well be another ID, such as that of a request.
 */
isCertain: boolean, };

export type PatchChange = { op: PatchOperation, target: PatchTarget, before: unknown, after: unknown, };

export type PatchOperation = "add" | "remove" | "modify";

export type PatchSpan = {
/**
 * The position of each ancestor and of the span among its siblings.
 */
path: Array<number>, service: string, name: string, kind: string,
/**
 * Only for added and removed spans.
 */
duration_nanos?: number,
/**
 * Only for added and removed spans.
 */
status?: string, };

export type PatchStats = { spanCountA: number, spanCountB: number, matchedSpans: number, modifiedSpans: number, addedSpans: number, removedSpans: number, fieldChanges: number, attributeChanges: number, eventChanges: number, truncated: boolean, };

/**
 * What a change applies to.
 */
export type PatchTarget = { type: PatchTargetKind,
/**
 * For a removed span.
 */
path?: Array<number>,
/**
 * For an added span.
 */
parentPath?: Array<number>,
/**
 * For an added span, its position among its siblings.
 */
index?: number,
/**
 * For a field.
 */
name?: string,
/**
 * For an attribute.
 */
scope?: string,
/**
 * For an attribute.
 */
key?: string, };

export type PatchTargetKind = "span" | "field" | "attribute";

export type PatchTrace = { traceId: string, spanCount: number, };

export type PinKind = "trace" | "incident";

/**
 * Pins, the latest first, and the quota of their tenant.
 */
export type PinList = { pins: Array<PinSummary>,
/**
 * The size of all pins of the tenant.
 */
usedBytes: number,
/**
 * 0 if nothing can be pinned.
 */
quotaBytes: number, };

/**
 * A trace or an incident that is kept beyond retention.
 */
export type PinSummary = { kind: PinKind, id: string,
/**
 * The root of the trace, or the verdict of the incident. Only the list of all pins has it.
 */
title: string, pinnedUnixNano: Uint64,
/**
 * The number of traces that it keeps.
 */
traces: number,
/**
 * What it takes of the quota.
 */
bytes: number, };

/**
 * A service, dependency or operation that appeared or vanished. The busiest come first.
 */
export type PresenceEvent = {
/**
 * Only for dependencies.
 */
caller?: string, caller_namespace?: string, service: string,
/**
 * Only for operations.
 */
operation?: string, change: PresenceTransition, at: string,
/**
 * Its rate while it was there.
 */
per_minute: number,
/**
 * Left out if there is none, like `environment`.
 */
namespace?: string, environment?: string, };

export type PresenceTransition = "appeared" | "vanished";

/**
 * The roles and addresses of a process.
 */
export type ProcessInfo = { version: string, ready: boolean, node: string,
/**
 * Of `distributor`, `ingester`, `metastore`, `compactor` and `querier`.
 */
roles: Array<string>, addresses: ListenAddresses, bucket: string, multitenancy_enabled: boolean, };

/**
 * How much a query read. Zeros are left out.
 */
export type QueryStats = { inspectedTraces?: number, totalBlocks?: number, completedJobs?: number, totalJobs?: number, inspectedBytes?: Uint64, totalBlockBytes?: Uint64, inspectedSpans?: Uint64, backendReads?: Uint64, backendBytes?: Uint64, };

export type RangeSeries = { labels: Array<KeyValue>, samples: Array<SeriesSample>, exemplars?: Array<SeriesExemplar>, };

/**
 * The protocol of a receiver.
 */
export type ReceiverKind = "alertmanager" | "webhook" | "slack" | "teams" | "pagerduty";

/**
 * The receivers that may get the notifications of a tenant.
 */
export type ReceiverList = { receivers: Array<ReceiverReport>,
/**
 * Filters of receivers and of configured mute rules that match no service of the last day, and
 * pages that no receiver would take.
 */
warnings: Array<string>, };

/**
 * A destination of notifications, and which of them it gets. An empty list does not limit these.
 */
export type ReceiverReport = { name: string, kind: ReceiverKind, environments: Array<string>, owners: Array<string>, severities: Array<AlertSeverity>,
/**
 * Whether it is notified of incidents.
 */
incidents: boolean,
/**
 * Whether it gets the alerts of SLOs.
 */
slo_alerts: boolean, };

/**
 * Who gets a test notification.
 */
export type ReceiverTestRequest = {
/**
 * The name of a receiver. Without it, all receivers of the tenant get one.
 */
name?: string, };

/**
 * One result for each receiver that was tested.
 */
export type ReceiverTestResponse = { results: Array<ReceiverTestResult>, };

/**
 * What became of the test notification for one receiver.
 */
export type ReceiverTestResult = { name: string, accepted: boolean,
/**
 * Why it was not accepted.
 */
reason?: string, };

/**
 * A version that began to get traffic.
 */
export type Release = { service: string, namespace?: string,
/**
 * Empty if the spans name none.
 */
environment: string, version: string,
/**
 * The version that it replaced. Empty if the spans had no version before.
 */
previous_version: string,
/**
 * The attribute with the version, in TraceQL syntax.
 */
attribute: string,
/**
 * Whether the version was seen before the previous one.
 */
rollback: boolean, since: string, };

/**
 * The verdict on a version.
 */
export type ReleaseCheck = { result: ReleaseCheckResult,
/**
 * Why, in one sentence.
 */
reason: string,
/**
 * One for each environment and namespace in which the version runs.
 */
releases: Array<ComparedRelease>,
/**
 * Only in incomplete responses.
 */
status?: PartialStatus,
/**
 * What is missing or estimated, and why.
 */
message?: string, };

/**
 * Check whether a version is worse than another
 *
 * It compares the errors and the latency of each operation that both versions have served: at the
 * same time if they run side by side, and otherwise one after the other.
 */
export type ReleaseCheckQuery = {
/**
 * The name of the service.
 */
service: string,
/**
 * The version to check. It must have requests in the time range.
 */
version: string,
/**
 * The version to compare with; by default, the one that it has replaced, or else the busiest other one.
 */
against?: string,
/**
 * To pass, both versions need so many requests to the same operations. By default, 100.
 */
requests_min?: number,
/**
 * The start of a normal time to compare with; by default, at least the hour before the range.
 */
baseline_start?: string,
/**
 * Its end. Required with `baseline_start`.
 */
baseline_end?: string,
/**
 * The start of the time range; by default, an hour before its end.
 */
start?: string,
/**
 * The end of the time range; by default, now.
 */
end?: string,
/**
 * The length: from `start`, or else up to `end` or now. It is ignored if both ends are given.
 */
since?: string,
/**
 * Only this deployment environment. `<none>` selects the services without one.
 */
environment?: string,
/**
 * Only this `service.namespace`. `<none>` selects the services without one.
 */
namespace?: string, };

export type ReleaseCheckResult = "failed" | "unknown" | "passed";

export type ReleaseVerdict = "more_errors" | "slower" | "more_tokens" | "fewer_errors" | "faster" | "same" | "too_few_requests";

/**
 * How requests changed. It has the pair of `from_` and `to_` that fits `about`, with null for a
 * time without requests.
 */
export type RequestChange = { about: Symptom, since: string, until: string, from_ms?: number | null, to_ms?: number | null, from_rate?: number | null, to_rate?: number | null, from_per_minute?: number | null, to_per_minute?: number | null, quantile: number, requests: number, };

/**
 * The requests of a service or an operation.
 */
export type RequestHealth = { name: string, unit: TrafficUnit,
/**
 * Of the whole range and accurate to 1 %, like `p99_ms`.
 */
p50_ms: number | null, p99_ms: number | null,
/**
 * An operation is never `lagging`.
 */
health: Health,
/**
 * Set if it is slower, even if it is also failing.
 */
slowdown: LatencyShift | null,
/**
 * Left out if there is none, like `environment`.
 */
namespace?: string, environment?: string, requests: number, failures: number,
/**
 * Null without requests.
 */
mean_ms: number | null, };

/**
 * A number that describes requests.
 */
export type RequestMetric = "p50" | "p90" | "p99" | "mean" | "error_rate" | "rejected_rate" | "lag" | "per_minute";

/**
 * The requests that were read from one period.
 */
export type RequestSample = { start: string, end: string,
/**
 * Their number.
 */
requests: number,
/**
 * The number of all requests to the endpoint in the period.
 */
total_requests: number, mean_ms: number,
/**
 * The least duration of a request that counts among the slowest, if only those were read.
 */
min_ms?: number, };

/**
 * The requests to the endpoints of the selected services, including those that senders left out by sampling.
 */
export type RequestUsage = { total: number,
/**
 * Health checks and polling.
 */
background: number, };

export type RetentionStatus = { paused: boolean, paused_since: string | null, };

export type RoutinePeriod = "hour" | "day" | "week";

/**
 * A change that opened no incident, because it recurs.
 */
export type RoutineReport = {
/**
 * Only with multitenancy.
 */
tenant?: string,
/**
 * Empty for a pause of all traffic.
 */
service: string, namespace: string, environment: string, symptom: Symptom, headline: string,
/**
 * Absent for a pause of which history knows too little.
 */
period?: RoutinePeriod,
/**
 * Why it is no incident.
 */
reason: string,
/**
 * When it last began.
 */
onset: string,
/**
 * Whether Clew is still waiting for it to end in time.
 */
ongoing: boolean, };

/**
 * A series that the query of a rule returns.
 */
export type RuleAlert = {
/**
 * Those of the series, by the fields that it is grouped by.
 */
labels: Record<string, string>,
/**
 * Absent in the alert for no data.
 */
value?: number,
/**
 * Otherwise it is pending.
 */
firing: boolean,
/**
 * The first evaluation that is known to have returned it.
 */
since: string,
/**
 * The IDs of some traces that count for it.
 */
traces: Array<string>, };

/**
 * What sampling rules would keep, judged by a uniform sample of the traces of a time range.
 */
export type SamplingForecast = { start: string, end: string, current: CurrentSamplingRules,
/**
 * The rules that were tried: the current, the given or the proposed ones.
 */
rules: Array<string>,
/**
 * Whether they keep every trace with an error. This follows from the rules, not from the sample.
 */
keeps_failed_traces: boolean,
/**
 * All spans of the range.
 */
spans: number, sample: TraceCounts,
/**
 * One for each age at which the rules remove traces, ascending.
 */
stages: Array<SamplingStage>,
/**
 * Up to ten services that lose the most spans of the sample.
 */
services: Array<ServiceSpans>,
/**
 * About how many bytes the range has in the bucket now.
 */
stored_bytes: number,
/**
 * About how many of them stay at the highest age.
 */
kept_bytes: number,
/**
 * Absent if spans never expire by age, or if the metastore does not answer.
 */
retention_seconds?: number,
/**
 * An estimate of the bytes at which the bucket levels off without sampling, if that is known.
 */
bytes_at_retention?: number,
/**
 * The same with these rules.
 */
kept_bytes_at_retention?: number, warnings: Array<string>,
/**
 * Only in incomplete responses.
 */
status?: PartialStatus,
/**
 * What is missing or estimated, and why.
 */
message?: string, };

/**
 * The rules of a tenant, with the same keys as in the settings.
 */
export type SamplingRules = {
/**
 * Each is `keep SHARE [after AGE] [when QUERY]`. The first that applies decides.
 */
rules: Array<string>,
/**
 * The budget for rules with `keep some`, such as `50GiB`.
 */
bytes_per_day?: NumberOrText,
/**
 * Ignored in requests, so that a response can be edited and sent back.
 */
warnings?: Array<string>, };

/**
 * Rules that were set by API take the place of those in the settings.
 */
export type SamplingRulesSource = "api" | "settings";

/**
 * What stays from some age on.
 */
export type SamplingStage = { after_seconds: number, kept: TraceCounts,
/**
 * An estimate of the share of the bytes in the bucket, from 0 to 1.
 */
stored_share: number, };

/**
 * What tells a service from others of its name.
 */
export type ScopeLabels = {
/**
 * Left out if there is none, like `environment`.
 */
namespace?: string, environment?: string, };

export type ScopeTags = { name: string, tags: Array<string>, };

/**
 * List the environments and namespaces that have spans
 */
export type ScopesQuery = {
/**
 * The start of the time range; by default, an hour before its end.
 */
start?: string,
/**
 * The end of the time range; by default, now.
 */
end?: string,
/**
 * The length: from `start`, or else up to `end` or now. It is ignored if both ends are given.
 */
since?: string,
/**
 * Only this deployment environment. `<none>` selects the services without one.
 */
environment?: string,
/**
 * Only this `service.namespace`. `<none>` selects the services without one.
 */
namespace?: string, };

export type ScopesResponse = {
/**
 * Each combination once.
 */
scopes: Array<ScopeLabels>,
/**
 * Up to when spans of the range have expired, and left only their hourly sums.
 */
expired_until?: string,
/**
 * Only in incomplete responses.
 */
status?: PartialStatus,
/**
 * What is missing or estimated, and why.
 */
message?: string, };

export type SearchClause = {
/**
 * As it was written. Alternatives get parentheses, so that clauses can be joined with spaces.
 */
text: string,
/**
 * In TraceQL, as an operand of `&&`.
 */
expression: string,
/**
 * For `key=value`: its most likely reading.
 */
condition?: SearchCondition, };

/**
 * The parts of a comparison in TraceQL.
 */
export type SearchCondition = { field: string, operator: string, value: string, };

/**
 * The event `error`, which ends the stream of a search that has failed.
 */
export type SearchErrorEvent = {
/**
 * An HTTP status code.
 */
status: number, message: string, };

/**
 * The traces that match a query.
 */
export type SearchResponse = { traces: Array<MatchedTrace>, metrics: QueryStats,
/**
 * Where the next page starts, if the request has `sort`, `order` or `cursor`, and more traces
 * match. Also where a search that ran out of time goes on.
 */
nextCursor?: string,
/**
 * If the search ran out of time: it has covered the traces that start after this time.
 */
searchedAfterUnixNano?: Uint64, explain?: ExplainedQuery,
/**
 * Only in incomplete responses.
 */
status?: PartialStatus,
/**
 * What is missing or estimated, and why.
 */
message?: string, };

export type SeriesExemplar = { labels: Array<KeyValue>, value: Double, timestampMs: Int64, };

export type SeriesSample = { timestampMs: Int64, value: Double, };

/**
 * Calls from one node to another. Their mean is the server's, if that sends spans.
 */
export type ServiceEdge = { from: ServiceNodeId, to: ServiceNodeId,
/**
 * Only with `details`.
 */
percentiles?: LatencyPercentiles,
/**
 * `failing` or `healthy`. The usual share of rejections, such as 404s, counts as failures, but leaves it
 * healthy.
 */
health: Health,
/**
 * Whether all of the calls are messages.
 */
messaging: boolean,
/**
 * The TraceQL condition for the calls: for the server's spans, where there are any.
 */
filter: string, requests: number, failures: number,
/**
 * Null without requests.
 */
mean_ms: number | null, };

/**
 * Get services, databases, queues and hosts, and the calls between them
 *
 * The time range is widened to whole minutes.
 */
export type ServiceGraphQuery = {
/**
 * Only the nodes of this name, with all their edges.
 */
name?: string,
/**
 * Only the nodes of this kind, with all their edges.
 */
kind?: NodeKind,
/**
 * Adds percentiles and operations. It needs `name`.
 */
details?: boolean,
/**
 * Of a large graph, only an excerpt to draw: what is unhealthy, the main entry points, and the paths
 * between them. The following parameters add to it.
 */
overview?: boolean,
/**
 * Puts the nodes of these names into the overview, as if they were unhealthy.
 */
include?: Array<string>,
/**
 * Adds the nodes of these names, and twelve more neighbours each time that one is given.
 */
expand?: Array<string>,
/**
 * Adds the nodes of this name, with all their edges and neighbours.
 */
select?: string,
/**
 * Adds up to 50 nodes that have all these words in their name, namespace or environment.
 */
find?: string,
/**
 * The start of the time range; by default, an hour before its end.
 */
start?: string,
/**
 * The end of the time range; by default, now.
 */
end?: string,
/**
 * The length: from `start`, or else up to `end` or now. It is ignored if both ends are given.
 */
since?: string,
/**
 * Only this deployment environment. `<none>` selects the services without one.
 */
environment?: string,
/**
 * Only this `service.namespace`. `<none>` selects the services without one.
 */
namespace?: string, };

export type ServiceGraphResponse = {
/**
 * How much of the widened range has passed. Divide by it to get rates.
 */
seconds: number,
/**
 * Those with the most failed or slowed requests come first, then the busiest.
 */
nodes: Array<ServiceNode>,
/**
 * Failing ones come first, then the busiest. A service's calls to itself are left out.
 * One end of an edge may be outside the scope, and is then not among the nodes.
 */
edges: Array<ServiceEdge>,
/**
 * The size of the whole graph, if `overview` has left a part of it out.
 */
totals?: ServiceGraphTotals,
/**
 * Whether some figures are extrapolated from sampling weights.
 */
estimated: boolean,
/**
 * Set if the service, namespace, environment or tenant has no spans: what may have been meant.
 */
suggestion?: string,
/**
 * Only in incomplete responses.
 */
status?: PartialStatus,
/**
 * What is missing or estimated, and why.
 */
message?: string, };

/**
 * The number of nodes of each kind, and of those that are not healthy.
 */
export type ServiceGraphTotals = { service: number, database: number, queue: number, host: number, unhealthy: number, };

export type ServiceHealth = {
/**
 * The TraceQL condition for the counted spans.
 */
filter: string,
/**
 * The value of the resource attribute in `querier.incidents.owner_attribute`.
 */
owner?: string, name: string, unit: TrafficUnit,
/**
 * Of the whole range and accurate to 1 %, like `p99_ms`.
 */
p50_ms: number | null, p99_ms: number | null,
/**
 * An operation is never `lagging`.
 */
health: Health,
/**
 * Set if it is slower, even if it is also failing.
 */
slowdown: LatencyShift | null,
/**
 * Left out if there is none, like `environment`.
 */
namespace?: string, environment?: string, requests: number, failures: number,
/**
 * Null without requests.
 */
mean_ms: number | null, };

/**
 * List services with their requests, errors, latency and health
 *
 * The time range is widened to whole minutes.
 */
export type ServiceHealthQuery = {
/**
 * Only this service, with its operations. `<none>` selects the spans without one.
 */
service?: string,
/**
 * Only the services of this owner. `<none>` selects those without one.
 */
owner?: string,
/**
 * The start of the time range; by default, an hour before its end.
 */
start?: string,
/**
 * The end of the time range; by default, now.
 */
end?: string,
/**
 * The length: from `start`, or else up to `end` or now. It is ignored if both ends are given.
 */
since?: string,
/**
 * Only this deployment environment. `<none>` selects the services without one.
 */
environment?: string,
/**
 * Only this `service.namespace`. `<none>` selects the services without one.
 */
namespace?: string, };

export type ServiceHealthResponse = {
/**
 * How much of the widened range has passed. Divide by it to get rates.
 */
seconds: number,
/**
 * Those whose failures and delays do the most harm come first, then the busiest.
 */
services: Array<ServiceHealth>,
/**
 * Those of `service`, in the same order. Empty without that parameter.
 */
operations: Array<RequestHealth>,
/**
 * The values that `environment` can have.
 */
environments: Array<string>,
/**
 * Whether some figures are extrapolated from sampling weights.
 */
estimated: boolean,
/**
 * Set if the service, namespace, environment or tenant has no spans: what may have been meant.
 */
suggestion?: string,
/**
 * Only in incomplete responses.
 */
status?: PartialStatus,
/**
 * What is missing or estimated, and why.
 */
message?: string, };

/**
 * Get the requests, errors and latency of some nodes of the service graph over time
 *
 * The time range is widened to whole minutes.
 */
export type ServiceHistoryQuery = {
/**
 * The name of a node. Repeat it for several. By default, all services.
 */
name?: Array<string>,
/**
 * By default, `service`.
 */
kind?: NodeKind,
/**
 * About how many steps there are at most.
 */
steps?: number,
/**
 * The start of the time range; by default, an hour before its end.
 */
start?: string,
/**
 * The end of the time range; by default, now.
 */
end?: string,
/**
 * The length: from `start`, or else up to `end` or now. It is ignored if both ends are given.
 */
since?: string,
/**
 * Only this deployment environment. `<none>` selects the services without one.
 */
environment?: string,
/**
 * Only this `service.namespace`. `<none>` selects the services without one.
 */
namespace?: string, };

export type ServiceHistoryResponse = {
/**
 * The start of the first step, and then the end of each, in Unix seconds. The first and the last
 * step may be shorter than the others.
 */
times: Array<number>, nodes: Array<NodeHistory>,
/**
 * Whether some figures are extrapolated from sampling weights.
 */
estimated: boolean,
/**
 * Only in incomplete responses.
 */
status?: PartialStatus,
/**
 * What is missing or estimated, and why.
 */
message?: string, };

/**
 * A service, or a peer as its callers see it.
 */
export type ServiceNode = { unit: TrafficUnit,
/**
 * Only with `details`.
 */
percentiles?: LatencyPercentiles, health: Health,
/**
 * How the p90 of the time that its messages wait has risen, if it has.
 */
lag?: LatencyShift,
/**
 * The requests from outside the traced system, without health checks.
 */
entry_requests: number,
/**
 * The TraceQL condition for its requests.
 */
filter: string,
/**
 * For a queue, the condition for the spans that consume from it.
 */
consumer_filter?: string,
/**
 * Only if the response has `totals`.
 */
placement?: NodePlacement,
/**
 * Only with `details`: its requests by the names of their spans. A queue has none.
 */
operations?: Array<RequestHealth>, kind: NodeKind, name: string,
/**
 * Left out if there is none, like `environment`.
 */
namespace?: string, environment?: string, requests: number, failures: number,
/**
 * Null without requests.
 */
mean_ms: number | null, };

/**
 * A queue or a database may have the name of a service. It is in the environment of those that use it,
 * and has no namespace.
 */
export type ServiceNodeId = { kind: NodeKind, name: string,
/**
 * Left out if there is none, like `environment`.
 */
namespace?: string, environment?: string, };

/**
 * The share of a change that is in a service, or on the way to it.
 */
export type ServiceShare = { service: string, share: number, };

export type ServiceSpanCounts = { spanCount: number, errorCount?: number, };

/**
 * The spans of a service in a sample.
 */
export type ServiceSpans = { service: string, spans: number,
/**
 * Those that stay at the highest age.
 */
kept_spans: number, };

export type ServiceUsage = { service: string, spans: number, logs: number,
/**
 * About so many more records were dropped, for lack of a trace ID or for their severity.
 */
filtered_logs: number,
/**
 * The part of `bytes` that is the spans themselves, without their resources and scopes.
 */
span_bytes: number,
/**
 * The part that is log records, with their resources and scopes.
 */
log_bytes: number,
/**
 * An estimate of its part of `stored.bytes`.
 */
stored_bytes?: number, rule?: SuggestedRule,
/**
 * Left out if there is none, like `environment`.
 */
namespace?: string, environment?: string, bytes: number,
/**
 * Whether the bytes are an estimate. Those of attributes always are.
 */
estimated: boolean,
/**
 * The bytes in each step.
 */
series: Array<number>,
/**
 * The bytes in a range of the same length just before, if that is known.
 */
previous_bytes?: number, };

/**
 * The caller, and the settings that the web UI needs.
 */
export type SessionResponse = {
/**
 * The name of the credentials. Null without access control.
 */
user: string | null,
/**
 * True if the credentials are the cookies of a sign-in, and otherwise absent.
 */
can_sign_out?: boolean, multitenancy_enabled: boolean,
/**
 * `X-Scope-OrgID` as it arrived, which a proxy may have set.
 */
tenant: string | null,
/**
 * The tenants that the credentials may read. Null if they may read all.
 */
tenants: Array<string> | null,
/**
 * The setting `querier.logs_url`.
 */
logs_url: string,
/**
 * The setting `querier.link_patterns`. Absent if it is empty.
 */
link_patterns?: Array<LinkPattern>, };

/**
 * The health of a shard, which is also the label `health` of `clew_cluster_shards`.
 */
export type ShardHealth = "ok" | "starting" | "moving" | "at_risk" | "lost";

/**
 * The body of `/api/slos/{name}`, with the same keys as in a file of SLOs.
 */
export type SloDefinition = {
/**
 * If given, it must equal the name in the path.
 */
name?: string, description?: string, service?: string, namespace?: string,
/**
 * Counts only spans of this deployment environment.
 */
environment?: string,
/**
 * `*` stands for any text.
 */
operation?: string,
/**
 * A TraceQL filter that selects the requests instead.
 */
filter?: string,
/**
 * A TraceQL filter for the good requests. By default, those that did not fail.
 */
good?: string,
/**
 * A TraceQL filter for the bad requests, instead of `good`.
 */
bad?: string,
/**
 * The longest duration of a good request, such as `500ms`.
 */
faster_than?: string,
/**
 * The percentage of good requests. A number below 1 is a ratio.
 */
target: NumberOrText,
/**
 * A duration of up to `90d`; by default, `30d`.
 */
window?: string,
/**
 * No alert fires with fewer requests in its long window. By default, 100.
 */
requests_min?: NumberOrText, warnings?: Array<string>, };

/**
 * TraceQL filters for all requests, the good ones, and the others.
 */
export type SloFilters = { total: string, good: string, bad: string, };

/**
 * How an SLO is doing: the first of these that applies.
 */
export type SloHealth = "burns_fast" | "silent" | "burns_slowly" | "missed" | "unknown" | "no_requests" | "idle" | "fine";

/**
 * The requests of an SLO in each step. The last step is not over yet.
 */
export type SloPreview = {
/**
 * A ratio.
 */
target: number,
/**
 * The Unix time at which the first step begins.
 */
start: number, step_seconds: number, good: Array<number>, total: Array<number>,
/**
 * Only in incomplete responses.
 */
status?: PartialStatus,
/**
 * What is missing or estimated, and why.
 */
message?: string, };

/**
 * Show how an SLO would have done lately, without saving it
 *
 * The parameters are those of an SLO's definition. The preview covers seven days, or an hour if
 * rollups lack a field of the filter.
 */
export type SloPreviewQuery = {
/**
 * The service whose server and consumer spans count.
 */
service?: string,
/**
 * Its namespace.
 */
namespace?: string,
/**
 * Counts only spans of this deployment environment.
 */
environment?: string,
/**
 * The name of the spans. `*` stands for any text.
 */
operation?: string,
/**
 * A TraceQL filter that selects the requests instead.
 */
filter?: string,
/**
 * A TraceQL filter for the good requests. By default, those that did not fail.
 */
good?: string,
/**
 * A TraceQL filter for the bad requests, instead of `good`.
 */
bad?: string,
/**
 * The longest duration of a good request, such as `500ms`.
 */
faster_than?: string,
/**
 * The percentage of good requests.
 */
target: string, };

/**
 * The current state of an SLO.
 */
export type SloReport = { name: string, service: string, description: string,
/**
 * A ratio.
 */
target: number, windowSeconds: number,
/**
 * Unix time of the earliest requests that count.
 */
since: number | null, source: SloSource, good: number, total: number, sli: number | null,
/**
 * The share of the error budget that is left, or below 0.
 */
budgetLeft: number, health: SloHealth, page: boolean, ticket: boolean,
/**
 * Whether the requests have stopped.
 */
absent: boolean,
/**
 * Whether requests are missing from the counts.
 */
incomplete: boolean, windows: Array<SloWindow>, query: SloFilters, tenant?: string, recordedSince?: number, backfilling?: boolean, absentSince?: number,
/**
 * Only if it differs from the written one.
 */
effectiveThresholdSeconds?: number, note?: string | null,
/**
 * Left out if there is none, like `environment`.
 */
namespace?: string, environment?: string, };

/**
 * What the requests of an SLO are counted from.
 */
export type SloSource = "rollups" | "spans";

export type SloWindow = {
/**
 * `5m`, `30m`, `1h`, `2h`, `6h`, `1d`, `3d` or `30d`.
 */
window: string, good: number, total: number, burnRate: number, };

/**
 * Get the state of all SLOs
 */
export type SlosQuery = {
/**
 * Only this deployment environment. `<none>` selects the services without one.
 */
environment?: string,
/**
 * Only this `service.namespace`. `<none>` selects the services without one.
 */
namespace?: string, };

/**
 * The SLOs from files and those set by API.
 */
export type SlosResponse = { slos: Array<SloReport>,
/**
 * Why SLOs cannot be read. Their last version stays in effect.
 */
problem?: string, warnings?: Array<string>,
/**
 * Only in incomplete responses.
 */
status?: PartialStatus,
/**
 * What is missing or estimated, and why.
 */
message?: string, };

/**
 * The IDs of a span, in hexadecimal. Leading zeros of the trace ID may be missing.
 */
export type SpanReference = { trace_id: string, span_id: string, };

/**
 * The compressed bytes of blocks in the bucket. Spans that are not flushed yet have none.
 */
export type StoredUsage = {
/**
 * Of all services and all times. Only this number is exact.
 */
total_bytes: number,
/**
 * Of the selected services in the range, by their share of the received bytes.
 */
bytes: number,
/**
 * What these services add in a day at the rate of the range, before sampling. Absent until the
 * first flush.
 */
bytes_per_day?: number,
/**
 * Absent if spans never expire by age, for several tenants, or if the metastore does not answer.
 */
retention_seconds?: number,
/**
 * Where that growth levels off without sampling, if that is known.
 */
bytes_at_retention?: number, };

/**
 * A sampling or redaction rule.
 */
export type SuggestedRule = {
/**
 * The list in the configuration to add it to.
 */
setting: string, text: string,
/**
 * A configuration with nothing but this rule.
 */
yaml: string,
/**
 * What the rule does.
 */
effect: string, };

/**
 * The symptom to explain.
 */
export type Symptom = "latency" | "errors" | "traffic" | "tokens";

/**
 * Names without their scopes.
 */
export type TagNamesV1 = { tagNames: Array<string>, metrics: QueryStats,
/**
 * Only in incomplete responses.
 */
status?: PartialStatus,
/**
 * What is missing or estimated, and why.
 */
message?: string, };

/**
 * Names by scope.
 */
export type TagNamesV2 = { scopes: Array<ScopeTags>, metrics: QueryStats,
/**
 * Only in incomplete responses.
 */
status?: PartialStatus,
/**
 * What is missing or estimated, and why.
 */
message?: string, };

/**
 * Values without their types.
 */
export type TagValuesV1 = { tagValues: Array<string>, metrics: QueryStats,
/**
 * Only in incomplete responses.
 */
status?: PartialStatus,
/**
 * What is missing or estimated, and why.
 */
message?: string, };

/**
 * Values with their types.
 */
export type TagValuesV2 = { tagValues: Array<TypedValue>, metrics: QueryStats,
/**
 * Only in incomplete responses.
 */
status?: PartialStatus,
/**
 * What is missing or estimated, and why.
 */
message?: string, };

export type TenantDeletion = { tenant: string, deletions: Array<number>, };

/**
 * What a tenant has in the bucket, and its own settings.
 */
export type TenantStatus = { tenant: string, blocks: number, spans: number, bytes: number, startUnixNano: Uint64 | null, endUnixNano: Uint64 | null,
/**
 * Null if the settings apply.
 */
retentionSeconds: number | null,
/**
 * Null if the settings apply.
 */
retentionBytes: number | null,
/**
 * The limits that `clew tenant limit` has set, by the names of its options.
 */
limits: { [key in string]: string }, };

/**
 * Some traces of a sample.
 */
export type TraceCounts = { traces: number, spans: number,
/**
 * Of their spans and log records as uncompressed OTLP, without resources and scopes.
 */
bytes: number,
/**
 * Those with a failed span.
 */
failed_traces: number,
/**
 * Those that took longer than the 95th percentile of their endpoint.
 */
slow_traces: number,
/**
 * Those of endpoints with fewer than ten traces in the sample.
 */
rare_traces: number,
/**
 * Health checks and polling, which count as neither slow nor rare.
 */
background_traces: number, };

/**
 * A log record, with long texts cut. The event of its span has them in full.
 */
export type TraceLogRecord = { span: HexSpanId, service: string,
/**
 * Nanoseconds since `startTimeUnixNano`; negative if the record is earlier.
 */
time: number,
/**
 * As OTLP numbers it: warnings from 13, errors from 17, and 0 if it is unknown.
 */
severity: number, level?: string, logger?: string,
/**
 * The body or, without one, the name of the event.
 */
message: string,
/**
 * The type and the message of its exception.
 */
exception?: string, };

/**
 * The log records of a trace, in the order of time.
 */
export type TraceLogs = {
/**
 * The first 10,000.
 */
records: Array<TraceLogRecord>, total: number, };

/**
 * The changes that turn `base` into `compare`.
 */
export type TracePatch = { version: string, base: PatchTrace, compare: PatchTrace, modified: Array<ModifiedSpan>, added: Array<AddedOrRemovedSpan>, removed: Array<AddedOrRemovedSpan>, stats: PatchStats, warnings: Array<string>, };

export type TracePreview = { trace_id: string, name: string, start: string | null, end: string | null, };

/**
 * A trace, which is empty if the ID is unknown.
 */
export type TraceResponse = {
/**
 * OTLP as JSON.
 */
trace: unknown, metrics: QueryStats,
/**
 * Only for sampled traces: how many traces this one stands for.
 */
weight?: number,
/**
 * Only in incomplete responses.
 */
status?: PartialStatus,
/**
 * What is missing or estimated, and why.
 */
message?: string, };

/**
 * What counts as a request. A service that handles none is judged by all its `spans`.
 */
export type TrafficUnit = "requests" | "spans" | "calls" | "messages_sent" | "messages_consumed";

/**
 * Translate the search syntax to TraceQL
 *
 * TraceQL is returned as it is, unchecked. The time range decides which attributes a key in `by (…)` or
 * `select(…)` stands for, and what is suggested.
 */
export type TranslateQuery = {
/**
 * Words, phrases and conditions, such as `timeout service=cart -status=4xx`.
 */
q?: string,
/**
 * Whether to look for reasons why the search finds nothing.
 */
suggest?: boolean,
/**
 * The start of the time range; by default, an hour before its end.
 */
start?: string,
/**
 * The end of the time range; by default, now.
 */
end?: string,
/**
 * The length: from `start`, or else up to `end` or now. It is ignored if both ends are given.
 */
since?: string, };

/**
 * What a text in the search syntax means.
 */
export type TranslateResponse = {
/**
 * The whole text in TraceQL.
 */
query: string,
/**
 * The parts of the text that must all hold. Empty for TraceQL.
 */
clauses: Array<SearchClause>,
/**
 * The stages after the clauses, from the `|` on, in TraceQL.
 */
stages: string,
/**
 * If the text is a single key, such as `service`: the field to group by or to select.
 */
field?: string,
/**
 * Says what was left out.
 */
note?: string,
/**
 * With `suggest`: the keys, services and environments that no span has, and similar ones.
 */
suggestions?: Array<string>,
/**
 * The trace that the text names, or may name.
 */
trace?: PastedTrace,
/**
 * If the text is the ID of a span, or may be one: its 16 hexadecimal digits.
 */
spanId?: string, };

export type TypedValue = { type: string, value: string, };

/**
 * An unsigned 64-bit integer as a string.
 */
export type Uint64 = string;

/**
 * Show the spans, logs and bytes that services send, and their broken instrumentation
 *
 * Bytes are those of the accepted spans and log records as uncompressed OTLP protobuf, after
 * redaction, with their resources and scopes each time that these were sent. The time range is widened
 * to whole minutes.
 */
export type UsageQuery = {
/**
 * Only this service. `<none>` selects the spans without one.
 */
service?: string,
/**
 * The maximum length of each list.
 */
limit?: number,
/**
 * If the range has many spans, inspects only a small sample, and does not look for rare services.
 */
quick?: boolean,
/**
 * The start of the time range; by default, an hour before its end.
 */
start?: string,
/**
 * The end of the time range; by default, now.
 */
end?: string,
/**
 * The length: from `start`, or else up to `end` or now. It is ignored if both ends are given.
 */
since?: string,
/**
 * Only this deployment environment. `<none>` selects the services without one.
 */
environment?: string,
/**
 * Only this `service.namespace`. `<none>` selects the services without one.
 */
namespace?: string, };

/**
 * Services, operations and attributes are listed with the most bytes first.
 */
export type UsageResponse = { start: string, end: string,
/**
 * Steps begin at multiples of this since 1970, so the range may cut the first and the last one.
 */
step_seconds: number, spans: number, logs: number,
/**
 * About so many more records were dropped, for lack of a trace ID or for their severity.
 */
filtered_logs: number, stored: StoredUsage,
/**
 * Absent if there are no requests of a known kind.
 */
requests?: RequestUsage, services: Array<ServiceUsage>, services_total: number, operations: Array<OperationUsage>, attributes: Array<AttributeUsage>,
/**
 * The first of each kind of fault come first, so that `limit` hides no kind.
 */
findings: Array<InstrumentationFinding>, findings_total: number,
/**
 * How many of the spans were read to find them.
 */
inspected_spans: number,
/**
 * Set if more would be read without the parameter `quick`.
 */
quick?: boolean,
/**
 * What to try instead, if the service, the scope or the tenant has no spans at all.
 */
suggestion?: string, bytes: number,
/**
 * Whether the bytes are an estimate. Those of attributes always are.
 */
estimated: boolean,
/**
 * The bytes in each step.
 */
series: Array<number>,
/**
 * The bytes in a range of the same length just before, if that is known.
 */
previous_bytes?: number,
/**
 * Only in incomplete responses.
 */
status?: PartialStatus,
/**
 * What is missing or estimated, and why.
 */
message?: string, };

export type VersionCount = { version: string, count: number, };

/**
 * The requests that one version handled.
 */
export type VersionStats = { requests: number, errors: number, p50_ms: number | null, p99_ms: number | null, };

/**
 * What a version has used, in up to an hour of the time in which it is compared.
 */
export type VersionUsage = {
/**
 * The number of requests that called a model. If there are none, the number of calls.
 */
requests: number,
/**
 * The tokens of its largest call.
 */
call_tokens_max: number, calls: number, input_tokens: number, output_tokens: number,
/**
 * Both together, and those of calls that only report a total.
 */
tokens: number,
/**
 * The sum of what the senders report, in their currency. Null if no call has a cost.
 */
cost: number | null, calls_without_cost: number, };
