//! TraceQL for the spans of a cause: to sample them, and for the user to find the affected ones.

use std::collections::BTreeMap;

use clew_api::diagnose::AttributeOwner;
use clew_api::figure::LinkedCount;
use clew_rollup::{OVERFLOW_NAME, RequestClass, ServiceIdentity};
use clew_traceql::AttributeScope;
use clew_traceql::conditions::{any_of, is_rejected, service_equals};

use super::attributes::AttributeValue;
use super::contrast::AttributeFinding;
use super::observation::{CallEdge, SpanObservation, is_about_calls};
use super::sample::{EvidenceSample, SampleGroups, share, worst_per_request};
use crate::diagnosis::{Cause, CauseKind, EndpointName, UserEffect};
use crate::report::ENDPOINTS_MAX;
use crate::report::requests::{
    FAILED, RequestSelector, duration_at_least, pattern_condition, roots, to_spanset,
};

/// Suspects take longer, or have more calls, than this percentile of the baseline.
const SUSPECT_PERCENTILE: usize = 98;

/// The query for the user may lack this percentage of the affected spans, or have as many others.
const TOLERATED_PERCENT: usize = 10;

fn service_condition(cause: &Cause, name: &str) -> String {
    let namesakes = cause.ambiguous.iter().filter(|service| *service.name == *name);
    match Vec::from_iter(namesakes.map(ServiceIdentity::condition)) {
        conditions if conditions.is_empty() => service_equals(name),
        conditions => any_of(conditions),
    }
}

/// The condition for the spans of an operation, in which `*` stands for IDs.
fn name_condition(operation: &str) -> Option<String> {
    (!matches!(operation, "" | OVERFLOW_NAME)).then(|| pattern_condition("name", operation))
}

fn operation_conditions(cause: &Cause, service: &str, operation: &str) -> Vec<String> {
    let service = (!service.is_empty()).then(|| service_condition(cause, service));
    service.into_iter().chain(name_condition(operation)).collect()
}

/// The conditions for the spans that name the requests to an endpoint.
fn root_conditions(cause: &Cause, service: &str, operation: &str) -> Vec<String> {
    let name = (!operation.is_empty()).then(|| RequestClass::operation_condition(operation));
    [service_condition(cause, service)].into_iter().chain(name).collect()
}

/// A query in its parts.
#[derive(Clone, Default)]
struct SpanQuery {
    /// The conditions for the measured span.
    span: Vec<String>,
    /// If the measured span is a call, the conditions for the server's span below it.
    server: Vec<String>,
    /// The fewest matching spans in a trace.
    count_min: u64,
    /// Those for other spans of the trace.
    others: Vec<Vec<String>>,
}

impl SpanQuery {
    fn for_spans(span: Vec<String>) -> SpanQuery {
        SpanQuery { span, ..SpanQuery::default() }
    }

    fn for_calls(cause: &Cause, edge: &CallEdge) -> SpanQuery {
        match edge.has_server_span {
            true => SpanQuery {
                server: operation_conditions(cause, &edge.callee, &edge.operation),
                ..SpanQuery::for_spans(operation_conditions(cause, &edge.caller, ""))
            },
            false => {
                SpanQuery::for_spans(operation_conditions(cause, &edge.caller, &edge.operation))
            }
        }
    }

    /// The spans that a cause is about. The calls that were `seen` show what rollups do not: whether
    /// a server sends spans, and in which direction calls are slow.
    fn for_cause(cause: &Cause, seen: &[&SpanObservation]) -> SpanQuery {
        SpanQuery::for_site(cause, seen).within_endpoint(cause)
    }

    fn within_endpoint(mut self, cause: &Cause) -> SpanQuery {
        let endpoint = cause.endpoint.iter();
        self.others.extend(endpoint.map(|of| root_conditions(cause, &of.service, &of.operation)));
        self
    }

    fn for_site(cause: &Cause, seen: &[&SpanObservation]) -> SpanQuery {
        let seen = seen.iter().find_map(|observation| observation.edge.as_ref());
        let edge = CallEdge {
            caller: cause.caller.clone(),
            callee: cause.service.clone(),
            operation: cause.operation.clone(),
            has_server_span: match cause.kind {
                CauseKind::Call if cause.found.is_unanswered => false,
                _ => seen.map_or(cause.is_traced, |edge| edge.has_server_span),
            },
        };
        match (cause.sampled_kind(), seen) {
            (CauseKind::Mix, _) => {
                SpanQuery::for_spans(root_conditions(cause, &edge.callee, &edge.operation))
            }
            _ if cause.is_server_unknown => {
                SpanQuery::for_spans(operation_conditions(cause, &cause.service, &cause.operation))
            }
            (CauseKind::Call, Some(seen)) if cause.caller.is_empty() => {
                SpanQuery::for_calls(cause, &CallEdge { operation: "".into(), ..seen.clone() })
            }
            (CauseKind::Call, None) if cause.caller.is_empty() => {
                SpanQuery::for_spans(operation_conditions(cause, &cause.service, ""))
            }
            // A call that is refused has no span of its server, even if that sends spans.
            (CauseKind::Error, None) if is_about_calls(cause) && cause.is_traced => {
                SpanQuery::for_spans(operation_conditions(cause, &cause.caller, ""))
            }
            (kind, _) if kind == CauseKind::MoreCalls || is_about_calls(cause) => {
                SpanQuery::for_calls(cause, &edge)
            }
            (kind, _) => {
                let mut span = operation_conditions(cause, &cause.service, &cause.operation);
                span.extend((kind == CauseKind::Queue).then(|| "kind = consumer".to_owned()));
                SpanQuery::for_spans(span)
            }
        }
    }

    /// Keeps the spans that look affected: they failed, or their duration or number reaches `least`.
    fn restrict(&mut self, cause: &Cause, least: Option<u64>) {
        match (cause.sampled_kind(), least) {
            (CauseKind::Error, _) if cause.rule.is_some() && !is_about_calls(cause) => {
                self.span.extend(cause.rule.iter().map(|rule| format!("({})", rule.bad)));
            }
            // The caller adds the status code.
            (CauseKind::Error, _) if cause.is_rejection && !is_about_calls(cause) => {}
            (CauseKind::Error, _) => self.span.push(FAILED.to_owned()),
            (CauseKind::MoreCalls, Some(least)) => self.count_min = least,
            (CauseKind::OwnTime | CauseKind::Wait | CauseKind::Call, Some(least)) => {
                self.span.push(duration_at_least(two_digits(least)));
            }
            _ => {}
        }
    }

    /// Keeps the failures that have the reason which the cause names, in all operations that fail.
    fn restrict_to_reason(&mut self, cause: &Cause) {
        let (found, operations) = (&cause.found, &cause.extent.operations);
        let reason = Some(found.reason_condition.clone()).filter(|of| !of.is_empty());
        if let Some(reason) = reason.clone().filter(|_| found.reason_is_on_inner_span) {
            let service = self.span.first().cloned();
            self.others.push(service.into_iter().chain([reason]).collect());
        }
        let is_rejected_visit = cause.is_rejection && !is_about_calls(cause);
        let own = reason.filter(|_| !found.reason_is_on_inner_span);
        self.span.extend(own.or_else(|| is_rejected_visit.then(is_rejected)));
        let Some(name) = name_condition(&cause.operation) else { return };
        let others = operations.iter().filter(|of| **of != cause.operation).take(ENDPOINTS_MAX);
        let names =
            any_of([name.clone()].into_iter().chain(others.filter_map(|of| name_condition(of))));
        if let Some(condition) =
            self.span.iter_mut().chain(&mut self.server).find(|of| **of == name)
        {
            *condition = names;
        }
    }

    /// Keeps the spans that go with one of some values of an attribute.
    fn restrict_to_values(&mut self, cause: &Cause, values: &[&AttributeValue]) {
        let Some(AttributeValue { owner, service, span, scope, .. }) = values.first() else {
            return;
        };
        let condition = any_of(values.iter().map(|value| value.condition()));
        // For additional calls, the query finds the calls, but the values are those of their visit.
        let is_measured = match (owner, cause.sampled_kind()) {
            (AttributeOwner::Span, CauseKind::MoreCalls) => *scope == AttributeScope::Resource,
            (AttributeOwner::Span, _) | (AttributeOwner::Request, CauseKind::Mix) => true,
            _ => false,
        };
        let of_service = service_condition(cause, service);
        match [&mut self.span, &mut self.server].into_iter().find(|of| of.contains(&of_service)) {
            Some(conditions) if is_measured => conditions.push(condition),
            _ => self
                .others
                .push([operation_conditions(cause, service, span), vec![condition]].concat()),
        }
    }

    /// The same without the spans that only select the trace, so that the result can be counted.
    fn render_measured(&self) -> String {
        let measured = if self.server.is_empty() { &self.span } else { &self.server };
        match self.others.is_empty() {
            true => self.render(),
            false => format!("{} | {}", self.render(), to_spanset(measured)),
        }
    }

    fn render(&self) -> String {
        let mut query = to_spanset(&self.span);
        if !self.server.is_empty() {
            query = format!("{query} > {}", to_spanset(&self.server));
        }
        if self.count_min > 1 {
            query = format!("{query} | count() >= {}", self.count_min);
        }
        if self.others.is_empty() {
            return query;
        }
        let parts = std::iter::once(query).chain(self.others.iter().map(|of| to_spanset(of)));
        parts.map(|part| format!("({part})")).collect::<Vec<_>>().join(" && ")
    }
}

/// Rounds down to two significant digits.
fn two_digits(number: u64) -> u64 {
    let unit = 10u64.pow(number.checked_ilog10().unwrap_or(0).saturating_sub(1));
    number / unit * unit
}

fn searchable_percentile(observations: &[&SpanObservation], percent: usize) -> Option<u64> {
    let mut values = Vec::from_iter(observations.iter().map(|each| each.searchable));
    values.sort_unstable();
    values.get(values.len() * percent / 100).copied()
}

/// Finds traces with the visits or calls that a cause is about, whether they are affected or not.
pub fn candidate_query(cause: &Cause) -> String {
    match cause.sampled_kind() {
        CauseKind::MoreCalls => {
            SpanQuery::for_spans(operation_conditions(cause, &cause.caller, ""))
                .within_endpoint(cause)
                .render()
        }
        CauseKind::Mix => to_spanset(&root_conditions(cause, &cause.service, "")),
        _ => SpanQuery::for_cause(cause, &[]).render(),
    }
}

/// Finds traces that are likely to be affected, going by the candidates in the sample.
pub fn suspect_query(cause: &Cause, sample: &EvidenceSample) -> Option<String> {
    let baseline = Vec::from_iter(&sample.baseline);
    if cause.sampled_kind() == CauseKind::Traffic {
        // The kind of request that used to reach the service most often.
        let mut counts = BTreeMap::new();
        for observation in baseline.iter().filter(|observation| observation.is_complete) {
            *counts.entry(&observation.stratum).or_insert(0usize) += 1;
        }
        let (stratum, _) = counts.into_iter().max_by_key(|(_, count)| *count)?;
        let EndpointName { service, operation } = &stratum.endpoint;
        return Some(to_spanset(&root_conditions(cause, service, operation)));
    }
    let mut seen = SampleGroups::new(cause.sampled_kind(), sample).affected;
    // Calls that succeed do not show whether the failed ones have a span of their server.
    seen.extend(sample.now.iter().filter(|_| cause.kind != CauseKind::Error));
    let mut query = SpanQuery::for_cause(cause, &seen);
    let usual = searchable_percentile(&worst_per_request(&baseline), SUSPECT_PERCENTILE);
    query.restrict(cause, usual.map(|usual| usual.saturating_add(1)));
    query.span.extend((cause.is_rejection && !is_about_calls(cause)).then(is_rejected));
    Some(query.render())
}

/// Gives a cause the queries for its affected spans: for all, and for those with each value.
pub(super) fn select_spans(
    cause: &mut Cause,
    groups: &SampleGroups<'_>,
    finding: &AttributeFinding<'_>,
) {
    if !cause.found.query.is_empty() && finding.conditions.is_empty() {
        return;
    }
    let mut query = SpanQuery::for_cause(cause, &groups.affected);
    query.restrict(cause, searchable_percentile(&groups.affected, TOLERATED_PERCENT));
    let is_failure = cause.sampled_kind() == CauseKind::Error;
    if is_failure {
        query.restrict_to_reason(cause);
    }
    let values = Vec::from_iter(finding.values.iter().map(|value| {
        let mut narrow = query.clone();
        narrow.restrict_to_values(cause, &[*value]);
        (value.field(), value.text.to_string(), narrow.render_measured())
    }));
    // A value covers most of the failures, but not all. It is only needed to leave out the usual ones.
    if !is_failure || cause.each.0 > share(TOLERATED_PERCENT, 100) * cause.each.1 {
        for values in &finding.conditions {
            query.restrict_to_values(cause, values);
        }
    }
    cause.found.figures.spans = Some(cause.figure(query.render_measured(), &cause.minutes));
    (cause.found.query, cause.found.figures.values) = (query.render(), values);
}

impl Cause {
    /// The requests whose share a headline gives for what users notice or an SLO counts: all, and the bad
    /// ones.
    #[allow(clippy::cast_possible_truncation, reason = "it saturates")]
    pub fn headline_requests(&self) -> Option<[LinkedCount; 2]> {
        let Some(impact) = &self.impact else {
            let (rule, site) = (self.rule.as_ref()?, SpanQuery::for_site(self, &[]).span);
            return Some([&rule.total, &rule.bad].map(|condition| {
                let q = to_spanset(&[&site[..], &[format!("({condition})")][..]].concat());
                self.figure(q, &self.minutes)
            }));
        };
        let has_operation = !impact.operation.is_empty();
        let selector =
            RequestSelector::new(&impact.service, true, &impact.operation, has_operation);
        let bad = match impact.effect {
            UserEffect::Failed => selector.failed(),
            UserEffect::Rejected => selector.rejected(),
            UserEffect::Slow { limit_ms, .. } => {
                selector.select(&[duration_at_least((limit_ms * 1e6) as u64)])
            }
        };
        Some([selector.all(), bad].map(|q| self.figure(q, &impact.minutes)))
    }

    /// Those of some `requests` that have an affected span.
    pub fn harmed_among(&self, requests: &LinkedCount) -> LinkedCount {
        let q = format!("({}) && ({}) | {}", self.found.query, requests.q, roots(&[]));
        LinkedCount { count: None, q, ..requests.clone() }
    }
}
