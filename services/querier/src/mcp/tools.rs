//! The tools, as clients list them.

use futures::FutureExt;

use super::definition::ParameterType::{Choice, Count, Flag, Text};
use super::definition::{ParameterType, ToolDefinition, ToolParameter};
use super::{
    attributes, comparison, documents, incidents, metrics, outline, search, services, span, trace,
    trace_diff,
};

const fn optional(
    name: &'static str,
    kind: ParameterType,
    description: &'static str,
) -> ToolParameter {
    ToolParameter { name, kind, description, is_required: false }
}

const fn required(name: &'static str, description: &'static str) -> ToolParameter {
    ToolParameter { name, kind: Text, description, is_required: true }
}

const START: ToolParameter = optional(
    "start",
    Text,
    "A duration before now (15m, 2h), RFC 3339 or Unix time. Default: an hour before end.",
);
const END: ToolParameter = optional("end", Text, "Like start. Default: now.");
const BASELINE_START: ToolParameter = optional(
    "baseline_start",
    Text,
    "The start of a normal period to compare with. Default: the time before start.",
);
const BASELINE_END: ToolParameter = optional("baseline_end", Text, "The end of that period.");
const SERVICE: ToolParameter = optional("service", Text, "The name of a service. Default: all.");
const ENVIRONMENT: ToolParameter =
    optional("environment", Text, "Such as production. Default: all.");
const NAMESPACE: ToolParameter = optional("namespace", Text, "A service.namespace. Default: all.");
const FILTER: ToolParameter =
    optional("query", Text, "A TraceQL filter, such as { span.http.route = \"/cart\" }.");
const CONTAINS: ToolParameter =
    optional("contains", Text, "Only those that contain this text, in any case.");
const OFFSET: ToolParameter = optional(
    "offset",
    Count,
    "Skips this many entries of each list. The notes say when to use it.",
);
const TRACE_ID: ToolParameter = required("trace_id", "The ID of the trace, in hex.");

const TIME_RANGE: &[ToolParameter] = &[ENVIRONMENT, NAMESPACE, START, END, OFFSET];
const COMPARISON: &[ToolParameter] =
    &[ENVIRONMENT, NAMESPACE, START, END, BASELINE_START, BASELINE_END, OFFSET];

pub(super) static TOOLS: &[ToolDefinition] = &[
    ToolDefinition {
        name: "diagnose",
        description: "Why are requests slow or failing? Start here in an incident. Compares a time \
            range with the time before, and returns the causes: the service and operation at \
            fault, since when, the exception, release or attribute that sets bad requests apart, \
            and an example span for span_details. Needs no arguments.",
        parameters: &[
            optional("service", Text, "Only calls of this service, and what they lead to."),
            optional(
                "query",
                Text,
                "A TraceQL filter for the affected requests, instead of service.",
            ),
            optional(
                "about",
                Choice(&["latency", "errors", "traffic"]),
                "Default: whatever got worse.",
            ),
        ],
        shared: COMPARISON,
        run: |call| comparison::diagnose(call).boxed(),
    },
    ToolDefinition {
        name: "incidents",
        description: "What is wrong now, and what went wrong earlier? Lists the incidents that \
            Clew has noticed, open ones first. With an id, shows one with its causes, example \
            spans, affected endpoints and timeline.",
        parameters: &[
            optional("id", Text, "The ID of an incident."),
            optional("state", Choice(&["open", "ended", "accepted"]), "Default: all."),
            SERVICE,
            ENVIRONMENT,
            NAMESPACE,
            optional(
                "start",
                Text,
                "A duration before now (2h), RFC 3339 or Unix time. Default: any age.",
            ),
        ],
        shared: &[END, OFFSET],
        run: |call| incidents::report_incidents(call).boxed(),
    },
    ToolDefinition {
        name: "error_groups",
        description: "What is failing, and which errors are new? Groups failures by the service, \
            operation, exception and message where they began, with counts, a trend and an \
            example span.",
        parameters: &[SERVICE, FILTER],
        shared: COMPARISON,
        run: |call| comparison::list_error_groups(call).boxed(),
    },
    ToolDefinition {
        name: "changes",
        description: "What changed? Lists releases, each with the new version compared to the old \
            one, and the services, dependencies and operations that appeared or vanished.",
        parameters: &[
            SERVICE,
            optional("version", Text, "With service: only says whether this version is worse."),
            optional("against", Text, "The version to compare it with."),
        ],
        shared: COMPARISON,
        run: |call| comparison::list_changes(call).boxed(),
    },
    ToolDefinition {
        name: "service_health",
        description: "Which services exist, and how are they doing? Lists requests, errors and \
            latency per service, or per operation of one service, and the SLOs with their error \
            budgets and alerts.",
        parameters: &[
            optional("service", Text, "Lists the operations and SLOs of this service."),
            optional(
                "sort",
                Choice(&["errors", "error_rate", "latency", "requests"]),
                "The highest come first. Default: errors.",
            ),
        ],
        shared: TIME_RANGE,
        run: |call| services::report_health(call).boxed(),
    },
    ToolDefinition {
        name: "dependencies",
        description: "Who calls whom? Lists the calls between services, databases and queues with \
            their counts, failures and mean duration; those with the most failures first.",
        parameters: &[optional(
            "service",
            Text,
            "Only calls from and to this service, database or queue.",
        )],
        shared: TIME_RANGE,
        run: |call| services::list_dependencies(call).boxed(),
    },
    ToolDefinition {
        name: "operation_tree",
        description: "Where does an endpoint spend its time? Lists the tree of its operations with \
            calls per request and their share of the critical path.",
        parameters: &[
            required("service", "The name of the service."),
            optional("operation", Text, "The name of its spans. Default: the busiest."),
            optional("slowest", Flag, "Only the slowest 5 % of the requests."),
            optional("compare", Flag, "Adds the figures of the time before."),
        ],
        shared: TIME_RANGE,
        run: |call| comparison::show_operation_tree(call).boxed(),
    },
    ToolDefinition {
        name: "search_traces",
        description: "Finds example traces, each with its first matching spans. Give either \
            service, operation, text, errors_only and min_duration, which one span must all \
            match, or a query. Do not count its results: use metrics for that.",
        parameters: &[
            SERVICE,
            optional("operation", Text, "The name of the span."),
            optional("text", Text, "Words in a name, message or attribute, such as an order ID."),
            optional("errors_only", Flag, "Only failed spans."),
            optional(
                "min_duration",
                Text,
                "Only spans that took at least this long, such as 500ms.",
            ),
            optional(
                "query",
                Text,
                "Words and key=value, such as: timeout user.id=7 -service=web. Or \
                 TraceQL, such as { resource.service.name = \"cart\" && \
                 span.http.response.status_code >= 500 } | select(span.url.path). Conditions use \
                 = != > < =~ && ||, on attributes and on name, status, kind and duration. \
                 { a } >> { b } finds b below a.",
            ),
            optional("sort", Choice(&["newest", "slowest", "most_spans"]), "Default: newest."),
            optional("limit", Count, "The number of traces. Default: 10."),
        ],
        shared: TIME_RANGE,
        run: |call| search::search_traces(call).boxed(),
    },
    ToolDefinition {
        name: "metrics",
        description: "Counts or measures spans by any attribute with a TraceQL metrics query: one \
            value per group, or a time series with step. The highest come first. For the usual \
            figures of services, service_health is simpler.",
        parameters: &[
            required(
                "query",
                "For example { status = error } | count_over_time() by (resource.service.name). \
                 Other functions: rate(), avg_over_time(duration), max_over_time(duration), \
                 sum_over_time(span.x), quantile_over_time(duration, .5, .99).",
            ),
            optional("step", Text, "The interval of a time series, such as 5m. At most 120 steps."),
        ],
        shared: TIME_RANGE,
        run: |call| metrics::query_metrics(call).boxed(),
    },
    ToolDefinition {
        name: "attribute_names",
        description: "Lists the attributes that spans have, with their scopes as TraceQL needs \
            them. Use it before you guess a name in a query.",
        parameters: &[CONTAINS, FILTER],
        shared: TIME_RANGE,
        run: |call| attributes::list_names(call).boxed(),
    },
    ToolDefinition {
        name: "attribute_values",
        description: "Lists the values of an attribute. To count them, use metrics.",
        parameters: &[
            required("attribute", "For example resource.service.name, span.http.route or name."),
            CONTAINS,
            FILTER,
        ],
        shared: TIME_RANGE,
        run: |call| attributes::list_values(call).boxed(),
    },
    ToolDefinition {
        name: "trace_outline",
        description: "Shows a trace of any size without attributes: the spans where failures \
            began, those with the most self time (not covered by their children), the most severe \
            logs, and the tree in depth-first order.",
        parameters: &[
            TRACE_ID,
            optional("span_id", Text, "Only this span and those below it."),
            optional(
                "depth",
                Count,
                "The deepest level to show; the top is 0. Default: what fits.",
            ),
            optional("errors_only", Flag, "Lists only failed spans, at any depth."),
            optional("logs", Flag, "Lists all log records in order, instead of spans."),
        ],
        shared: &[OFFSET],
        run: |call| outline::outline_trace(call).boxed(),
    },
    ToolDefinition {
        name: "span_details",
        description: "Shows one span with its status, attributes, events (exceptions and stack \
            traces), resource and links.",
        parameters: &[
            TRACE_ID,
            required("span_id", "The ID of the span, as diagnose or trace_outline return it."),
            optional("attribute", Text, "Returns only this value, without shortening it."),
            optional("kind", Choice(&trace::KIND_NAMES), "Only needed if two spans share the ID."),
            optional("offset", Count, "Skips entries of each list, or characters of attribute."),
        ],
        shared: &[],
        run: |call| span::show_span(call).boxed(),
    },
    ToolDefinition {
        name: "compare_traces",
        description: "How does a slow or failed trace differ from a normal one? Lists the spans \
            whose status, self time or attributes changed, and those that were added or removed.",
        parameters: &[
            required("trace_id", "The ID of the slow or failed trace."),
            required("baseline_trace_id", "The ID of a normal trace, such as diagnose returns."),
        ],
        shared: &[OFFSET],
        run: |call| trace_diff::compare_traces(call).boxed(),
    },
    ToolDefinition {
        name: "usage",
        description: "Who sends the most bytes, and whose instrumentation is broken? With the rule \
            or remedy for each.",
        parameters: &[SERVICE],
        shared: TIME_RANGE,
        run: |call| super::usage::report_usage(call).boxed(),
    },
    ToolDefinition {
        name: "llm_usage",
        description: "Tokens and cost of calls to language models, each counted once.",
        parameters: &[
            SERVICE,
            optional("trace_id", Text, "Only this trace."),
            optional("by", Text, "Such as version,customer.id. Default: model."),
        ],
        shared: TIME_RANGE,
        run: |call| super::usage::report_llm_usage(call).boxed(),
    },
    ToolDefinition {
        name: "documents",
        description: "What does the team watch? Lists its alert rules with their alerts, the \
            queries of its boards, its markers of deploys and flags, its failure rules or its SLOs.",
        parameters: &[
            optional(
                "kind",
                Choice(&["alert_rule", "board", "failure_rule", "marker", "slo"]),
                "Default: alert_rule.",
            ),
            optional("name", Text, "Shows who changed this one, and how."),
        ],
        shared: &[START, END, OFFSET],
        run: |call| documents::list_documents(call).boxed(),
    },
];
