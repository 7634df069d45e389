//! Names a group without an exception by the message that only its failing requests log.
//!
//! A trace is counted on its own, so a fingerprint has the most severe message of the visit. But
//! successful requests may log that too, and the telling one may have any severity.

use std::collections::BTreeSet;
use std::sync::Arc;

use clew_diagnose::errors::{ErrorSite, ErrorTimeline, ErrorTrend, MessageVariation};
use clew_model::Trace;
use clew_model::otlp::SpanView;
use clew_model::otlp::view::status;
use clew_model::semconv::{CountingRules, ErrorDescription, ErrorSource, LogRecordDigest};
use clew_runtime::ServiceError;

use super::filters::site_filter;
use super::{ErrorScan, ReportedGroup};
use crate::minutes::time_range;

/// Number of sites whose successful requests are read, and of traces for each.
const SITES_MAX: usize = 8;
const SUCCESSES_MAX: u32 = 16;

/// Number of log records that are read of one trace.
const RECORDS_MAX: usize = 200;

/// The message templates of each of some successful requests.
type SuccessLogs = Vec<BTreeSet<String>>;

/// Whether nothing but a logged message can describe the group.
fn lacks_exception(reported: &ReportedGroup) -> bool {
    reported.group.site.peer.is_empty()
        && reported.error().is_some_and(|error| error.source <= ErrorSource::LoggedMessage)
}

impl ErrorScan<'_> {
    /// Groups that get the same name become one.
    pub(super) async fn name_by_logs(
        &mut self,
        groups: &mut Vec<ReportedGroup>,
        timeline: &ErrorTimeline,
    ) -> Result<(), ServiceError> {
        let mut sites: Vec<(ErrorSite, String)> = Vec::new();
        for reported in groups.iter().filter(|reported| lacks_exception(reported)) {
            let has_logs = reported.failures.iter().any(|failure| !failure.logs.is_empty());
            let is_known = sites.iter().any(|(site, _)| *site == reported.group.site);
            if has_logs && sites.len() < SITES_MAX && !is_known {
                sites.push((reported.group.site.clone(), site_filter(reported, "status != error")));
            }
        }
        for (site, filter) in sites {
            let successes = if self.is_late() {
                Vec::new()
            } else {
                self.read_successes(&site, filter).await?
            };
            if successes.is_empty() {
                continue;
            }
            let mut named: Vec<ReportedGroup> = Vec::new();
            for mut reported in
                groups.extract_if(.., |of| of.group.site == site && lacks_exception(of))
            {
                rename(&mut reported, &successes);
                let name = |of: &ReportedGroup| {
                    (of.error().map(|error| error.error_type.clone()), of.template())
                };
                match named.iter_mut().find(|other| name(other) == name(&reported)) {
                    Some(other) => join(other, reported, timeline),
                    None => named.push(reported),
                }
            }
            groups.append(&mut named);
        }
        Ok(())
    }

    async fn read_successes(
        &mut self,
        site: &ErrorSite,
        filter: String,
    ) -> Result<SuccessLogs, ServiceError> {
        let window = &self.request.window;
        let ids = self.find_traces(filter, window, SUCCESSES_MAX).await?;
        let service = Arc::clone(&site.service.name);
        let extract = move |trace: &Trace| Vec::from_iter(logged_templates(trace, &service));
        self.reader.scan_traces_with_logs(ids, time_range(window), extract).await
    }
}

/// What a service logged in a trace, unless one of its spans failed.
fn logged_templates(trace: &Trace, service: &str) -> Option<BTreeSet<String>> {
    let own = trace
        .spans
        .iter()
        .filter(|span| span.resource.service_name().unwrap_or_default() == service);
    let spans = Vec::from_iter(own.filter_map(|span| SpanView::parse(&span.bytes).ok()));
    let events = spans.iter().flat_map(|span| span.events().map_while(Result::ok));
    let templates = events.filter_map(|event| {
        Some(LogRecordDigest::describe(&event, CountingRules::LATEST)?.1.template)
    });
    spans
        .iter()
        .all(|span| span.status_code != status::ERROR)
        .then(|| templates.take(RECORDS_MAX).collect())
}

fn rename(reported: &mut ReportedGroup, successes: &SuccessLogs) {
    let is_usual =
        |record: &ErrorDescription| successes.iter().any(|logs| logs.contains(&record.template));
    let Some((newest, others)) = reported.failures.split_first_mut() else { return };
    if newest.error.source == ErrorSource::LoggedMessage && !is_usual(&newest.error) {
        return;
    }
    let is_shared = |record: &ErrorDescription| {
        others
            .iter()
            .all(|failure| failure.logs.iter().any(|other| other.template == record.template))
    };
    let telling = newest.logs.iter().find(|record| !is_usual(record) && is_shared(record));
    let error = &mut newest.error;
    (error.message, error.template, error.message_field) = telling
        .map(|record| (record.message.clone(), record.template.clone(), record.message_field))
        .unwrap_or_default();
    error.frames.clear();
    error.locations.clear();
    newest.is_logged_elsewhere = true;
    reported.failures.truncate(1);
    reported.group.variation = MessageVariation::Nothing;
}

fn join(group: &mut ReportedGroup, other: ReportedGroup, timeline: &ErrorTimeline) {
    if other.group.stats.examples.first() > group.group.stats.examples.first() {
        group.failures = other.failures;
        group.group.variation = other.group.variation;
    }
    group.group.key = group.group.key.min(other.group.key);
    group.group.stats.merge(other.group.stats);
    if (group.trend, other.trend) != (ErrorTrend::New, ErrorTrend::New) {
        group.trend = timeline.rate_trend(&group.group);
    }
}
