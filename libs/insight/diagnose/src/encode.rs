//! A diagnosis as a response.

use clew_api::changes::Release;
use clew_api::diagnose::{
    CauseExamples, CauseImpact, CauseKind, CauseReport, CauseUnit, ChangeBreakdown,
    DiagnoseResponse, DistinctiveValue, FigureSeries, RequestChange, ServiceShare, Symptom,
};
use clew_api::text::join_parts;
use clew_api::{PartialNotice, ScopeLabels, SpanReference};
use clew_model::time::format_rfc3339;
use clew_model::{TraceId, UnixNanos};
use clew_rollup::Minute;

use crate::changes::ServiceRelease;
use crate::diagnosis::{AffectedRequests, Cause, Diagnosis, RequestMetricSeries, TrafficLoss};
use crate::evidence::findings::{DistinguishingAttribute, SpanLocation};

/// Rounds a number for humans. More digits would not be significant.
pub fn rounded(number: f64, digits: i32) -> f64 {
    let factor = 10f64.powi(digits);
    (number * factor).round() / factor
}

/// A share that is a part stays one: it has more digits if it would otherwise be all or none.
fn rounded_share(share: f64, digits: i32) -> f64 {
    let is_part = |share: f64| share > 0.0 && share < 1.0;
    let mut candidates = [digits, 4, 6].into_iter().map(|digits| rounded(share, digits));
    candidates.find(|of| is_part(*of)).unwrap_or_else(|| rounded(share, digits))
}

fn rounded_in(unit: CauseUnit, number: f64) -> f64 {
    match unit {
        CauseUnit::PerMinute | CauseUnit::Tokens => rounded(number, 1),
        CauseUnit::Ms | CauseUnit::Calls => rounded(number, 2),
        CauseUnit::Share | CauseUnit::Rate => rounded_share(number, 4),
    }
}

pub fn time(minute: Minute) -> String {
    format_rfc3339(UnixNanos::from_seconds(u64::from(minute) * 60))
}

pub fn build_response(diagnosis: &Diagnosis, partial: PartialNotice) -> DiagnoseResponse {
    let Diagnosis { overview, changed, causes, .. } = diagnosis;
    let changed_unit = match changed.about {
        Symptom::Latency => CauseUnit::Ms,
        Symptom::Errors => CauseUnit::Rate,
        Symptom::Traffic => CauseUnit::PerMinute,
        Symptom::Tokens => CauseUnit::Tokens,
    };
    let value = |unit, value: Option<f64>| {
        (unit == changed_unit).then(|| value.map(|value| rounded_in(unit, value)))
    };
    let first = causes.first();
    DiagnoseResponse {
        start: time(overview.window.start),
        end: time(overview.window.end),
        changed: RequestChange {
            about: changed.about,
            since: time(changed.minutes.start),
            until: time(changed.minutes.end),
            from_ms: value(CauseUnit::Ms, changed.before),
            to_ms: value(CauseUnit::Ms, changed.now),
            from_rate: value(CauseUnit::Rate, changed.before),
            to_rate: value(CauseUnit::Rate, changed.now),
            from_per_minute: value(CauseUnit::PerMinute, changed.before),
            to_per_minute: value(CauseUnit::PerMinute, changed.now),
            quantile: changed.quantile,
            requests: changed.requests,
        },
        causes: causes.iter().map(cause_report).collect(),
        causes_left_out: Some(overview.causes_left_out).filter(|count| *count > 0),
        explained: rounded_share(diagnosis.explained, 2),
        markers: Vec::new(),
        headline: diagnosis.headline(),
        verdict: diagnosis.verdict(),
        breakdown: changed.breakdown.as_ref().map(|of| ChangeBreakdown {
            services: Vec::from_iter(of.services.iter().map(|(service, share)| ServiceShare {
                service: service.to_string(),
                share: rounded_share(*share, 2),
            })),
            unplaced: rounded(of.unplaced, 2),
        }),
        environment: overview.environment.as_deref().map(str::to_owned),
        suggestion: overview.suggestion.clone(),
        estimated: overview.is_weighted.then_some(true),
        affected: first.and_then(|first| first.affected.as_ref()).map(impact),
        series: first.map_or(&overview.series, |first| &first.series).as_ref().map(figure_series),
        silent_since: overview.silence.as_ref().map(|silence| time(silence.start)),
        partial,
    }
}

pub fn cause_report(cause: &Cause) -> CauseReport {
    let (found, (before, now)) = (&cause.found, cause.each);
    let value = |unit, value| (unit == cause.unit).then(|| rounded_in(unit, value));
    let added_ms = |ms| {
        (!matches!(cause.kind, CauseKind::Error | CauseKind::MoreTokens)).then(|| rounded(ms, 2))
    };
    let has_failures = cause.kind == CauseKind::Error || found.retried;
    let ids = |ids: &[TraceId]| ids.iter().map(|id| id.to_short_hex()).collect();
    CauseReport {
        service: cause.service.to_string(),
        scope: ScopeLabels::new(&cause.namespace, &cause.environment),
        kind: cause.kind,
        operation: cause.operation.to_string(),
        caller: cause.caller.to_string(),
        about: Some(cause.about()),
        since: time(cause.minutes.start),
        until: time(cause.minutes.end),
        ended: cause.is_over.then_some(true),
        expected: None,
        headline: cause.headline(),
        summary: cause.sentence(),
        requests_hit: Some(cause.requests_hit()),
        spans_missing: (cause.loss == TrafficLoss::SpansMissing).then_some(true),
        rejected: cause.is_rejection.then_some(true),
        endpoint: cause.endpoint.as_ref().map(|of| of.operation.to_string()),
        advice: cause.advice().map(str::to_owned),
        callee: (cause.kind == CauseKind::Wait).then(|| cause.callee.to_string()),
        queue: (cause.kind == CauseKind::Queue).then(|| cause.queue.to_string()),
        ms_per_request: added_ms(cause.ms_per_request),
        exclusive_ms_per_request: added_ms(cause.exclusive_ms_per_request),
        share: rounded_share(cause.share, 2),
        // Rounding up could make the sum exceed 1.
        exclusive_share: Some((cause.exclusive_share * 100.0 + 1e-6).floor() / 100.0),
        affected: cause.affected.as_ref().map(impact),
        series: cause.series.as_ref().map(figure_series),
        from_ms: value(CauseUnit::Ms, before),
        to_ms: value(CauseUnit::Ms, now),
        from_calls: value(CauseUnit::Calls, before),
        to_calls: value(CauseUnit::Calls, now),
        from_share: value(CauseUnit::Share, before),
        to_share: value(CauseUnit::Share, now),
        from_rate: value(CauseUnit::Rate, before),
        to_rate: value(CauseUnit::Rate, now),
        from_per_minute: value(CauseUnit::PerMinute, before),
        to_per_minute: value(CauseUnit::PerMinute, now),
        change: cause.change(),
        release: cause.release.as_ref().map(describe_release),
        exception: has_failures.then(|| found.exception.clone()),
        status: has_failures.then(|| found.status.clone()),
        message: has_failures.then(|| found.message.clone()),
        root_cause: found
            .root_cause
            .as_ref()
            .map(|(class, message)| join_parts(&[("", class), ("", message)], ": ")),
        frame: found.frame.clone(),
        retried: has_failures.then_some(found.retried),
        timeout_ms: found.timeout_ms.map(|ms| rounded(ms, 2)),
        slow_span: found.slow_span.as_deref().map(str::to_owned),
        statement: (!found.statement.is_empty()).then(|| found.statement.clone()),
        waits_for_server: found.waits_for_server.then_some(true),
        only: found.only.iter().map(|only| distinctive_value(cause, only)).collect(),
        combination: found.combination,
        query: found.query.clone(),
        spans: cause.affected_spans(),
        harmed_requests: found.figures.harmed_requests.clone().filter(|of| of.count != Some(0)),
        examples: CauseExamples {
            bad: found.bad_example.map(reference),
            normal: found.normal_example.map(reference),
        },
        slow_traces: ids(&found.slow_traces),
        normal_traces: ids(&found.normal_traces),
    }
}

pub fn describe_release(release: &ServiceRelease) -> Release {
    Release {
        service: release.service.name.to_string(),
        namespace: Some(release.service.namespace.to_string()).filter(|name| !name.is_empty()),
        environment: release.service.environment.to_string(),
        version: release.version.to_string(),
        previous_version: release.previous_version.to_string(),
        attribute: release.attribute.field(),
        rollback: release.is_rollback,
        since: time(release.minutes.start),
    }
}

fn reference(span: SpanLocation) -> SpanReference {
    SpanReference { trace_id: span.trace_id.to_short_hex(), span_id: span.span_id.to_string() }
}

fn distinctive_value(cause: &Cause, only: &DistinguishingAttribute) -> DistinctiveValue {
    DistinctiveValue {
        attribute: only.attribute.clone(),
        value: only.value.clone(),
        lift: rounded(only.lift, 2),
        on: only.on,
        service: only.service.to_string(),
        from_share: only.frequency.map(|(before, _)| rounded_in(CauseUnit::Share, before)),
        to_share: only.frequency.map(|(_, now)| rounded_in(CauseUnit::Share, now)),
        spans: cause.spans_with(&only.attribute, &only.value),
    }
}

pub fn impact(affected: &AffectedRequests) -> CauseImpact {
    let unit = affected.figure.unit();
    CauseImpact {
        service: affected.service.to_string(),
        operation: affected.operation.to_string(),
        figure: affected.figure,
        unit,
        from: rounded_in(unit, affected.before),
        to: rounded_in(unit, affected.now),
        requests: affected.requests,
        failed: affected.failed,
        spans: affected.spans.clone(),
        bad_spans: affected.bad_spans.clone(),
    }
}

fn figure_series(series: &RequestMetricSeries) -> FigureSeries {
    let unit = series.figure.unit();
    let round = |value| rounded_in(unit, value);
    FigureSeries {
        figure: series.figure,
        unit,
        start: time(series.start),
        step_seconds: u64::from(series.step) * 60,
        values: series.values.iter().map(|value| value.map(round)).collect(),
        baseline: round(series.baseline),
        onset: series.onset.map(time),
    }
}
