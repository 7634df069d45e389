//! `/api/slos`: the current state of all SLOs.

use std::collections::BTreeSet;
use std::time::Duration;

use clew_analysis::TenantReader;
use clew_analysis::services::list_services;
use clew_api::params::TimeRangeParams;
use clew_api::slos::{
    SloFilters, SloHealth, SloReport, SloSource, SloWindow, SlosQuery, SlosResponse,
};
use clew_api::{PartialNotice, ScopeLabels};
use clew_coordinator::PartialResult;
use clew_diagnose::encode::time;
use clew_model::TenantId;
use clew_rollup::{Minute, ServiceIdentity, ServiceScope};
use clew_ruler::SloStatus;
use clew_slo::{RecordedHistory, Slo, WINDOWS};

use crate::http::error::{ApiError, QueryOutcome};
use crate::http::query::QueryHandler;
use crate::http::query_string::QueryParams;
use crate::scope::resolve_scope;
use crate::services::resolve_minutes;
use crate::state::QuerierState;
use crate::tail_sampler::find_sampler;

impl QueryHandler for SlosQuery {
    const ROUTE: &str = "slos";

    fn parse(parameters: &QueryParams) -> Result<Self, ApiError> {
        Ok(SlosQuery { scope: parameters.scope() })
    }

    async fn run(self, api: &QuerierState, tenants: &[TenantId]) -> QueryOutcome<SlosResponse> {
        let scope = resolve_scope(&self.scope)?;
        let mut statuses = api.ruler.slo_statuses(tenants).await?;
        let reader = TenantReader::new(&api.coordinator, tenants);
        let last_hour = || resolve_minutes(TimeRangeParams::default(), api, tenants);
        let mut services = BTreeSet::new();
        if scope != ServiceScope::ALL && !statuses.slos.is_empty() {
            services = list_services(reader, last_hour()?).await?.value;
        }
        let is_complete = statuses.missing.message().is_none();
        if let Some(minutes) = last_hour().ok().filter(|_| is_complete && !statuses.slos.is_empty())
        {
            let sampler = find_sampler(api, tenants, &minutes).await?.value;
            statuses.warnings.extend(sampler.map(|sampler| sampler.warning()));
        }
        let value = SlosResponse {
            slos: statuses
                .slos
                .iter()
                .filter_map(|status| report_in_scope(status, &scope, &services))
                .collect(),
            partial: PartialNotice::new(statuses.missing.message()),
            problem: (!statuses.errors.is_empty()).then(|| statuses.errors.join("; ")),
            warnings: statuses.warnings,
        };
        Ok(PartialResult { value, missing: statuses.missing })
    }
}

/// `None` if the SLO counts nothing in the scope. Where its filter leaves that open, the `services` with
/// recent spans tell.
fn report_in_scope(
    status: &SloStatus,
    scope: &ServiceScope,
    services: &BTreeSet<ServiceIdentity>,
) -> Option<SloReport> {
    let (own, name) = (status.slo.total.scope(), status.slo.service.as_str());
    let labels = [(&own.environment, &scope.environment), (&own.namespace, &scope.namespace)];
    let is_disjoint =
        labels.iter().any(|(own, wanted)| own.is_some() && wanted.is_some() && own != wanted);
    let named =
        services.range(ServiceIdentity::named(name)..).take_while(|service| *service.name == *name);
    let (inside, outside): (Vec<&ServiceIdentity>, Vec<_>) =
        named.filter(|service| own.contains(service)).partition(|service| scope.contains(service));
    if is_disjoint || (inside.is_empty() && !outside.is_empty()) {
        return None;
    }
    let mut notes = collect_notes(status);
    notes.extend(outside.first().map(|other| {
        let other = ScopeLabels::new(&other.namespace, &other.environment).describe(name);
        format!("it also counts {other}; give it an environment and a namespace")
    }));
    Some(build_report(status, &own, &notes))
}

fn build_report(status: &SloStatus, scope: &ServiceScope, notes: &[String]) -> SloReport {
    let SloStatus { slo, state, since, record, .. } = status;
    let is_uncounted =
        record.as_ref().is_some_and(|record| uncounted_before(slo, record).is_some());
    let incomplete = status.unknown_spans > 0 || is_uncounted;
    let windows = state.rates.iter().zip(WINDOWS).map(|((counts, rate), window)| SloWindow {
        window: window.name.to_owned(),
        good: counts.good,
        total: counts.total,
        burn_rate: *rate,
    });
    let threshold = status.effective_threshold.map(Duration::from_nanos);
    let note = (!notes.is_empty()).then(|| notes.join("; "));
    SloReport {
        name: slo.name.clone(),
        service: slo.service.clone(),
        scope: ScopeLabels::new(
            scope.namespace.as_deref().unwrap_or_default(),
            scope.environment.as_deref().unwrap_or_default(),
        ),
        description: slo.description.clone(),
        target: slo.target,
        window_seconds: slo.window.as_secs(),
        since: since.map(seconds),
        source: if record.is_some() { SloSource::Spans } else { SloSource::Rollups },
        good: state.window_counts.good,
        total: state.window_counts.total,
        sli: state.window_counts.error_ratio().map(|ratio| 1.0 - ratio),
        budget_left: state.budget_left,
        health: health(status, incomplete),
        page: state.burning.page,
        ticket: state.burning.ticket,
        absent: status.absent_since.is_some(),
        incomplete,
        windows: windows.collect(),
        query: SloFilters {
            total: slo.total.text().to_owned(),
            good: slo.good.text().to_owned(),
            bad: slo.bad_filter(),
        },
        tenant: slo.tenant.clone(),
        recorded_since: record.as_ref().map(|record| seconds(record.began())),
        backfilling: record.as_ref().map(|record| record.is_backfilling()),
        absent_since: status.absent_since.map(seconds),
        effective_threshold_seconds: threshold.map(|threshold| threshold.as_secs_f64()),
        note: (record.is_some() || note.is_some()).then_some(note),
    }
}

fn health(status: &SloStatus, is_incomplete: bool) -> SloHealth {
    let state = &status.state;
    let [_, (half_hour, _), ..] = state.rates;
    let conditions = [
        (state.burning.page, SloHealth::BurnsFast),
        (status.silent_since.is_some(), SloHealth::Silent),
        (state.burning.ticket, SloHealth::BurnsSlowly),
        (state.budget_left < 0.0, SloHealth::Missed),
        (is_incomplete, SloHealth::Unknown),
        (state.window_counts.total == 0, SloHealth::NoRequests),
        (half_hour.total == 0, SloHealth::Idle),
    ];
    conditions.into_iter().find(|(holds, _)| *holds).map_or(SloHealth::Fine, |(_, health)| health)
}

fn collect_notes(status: &SloStatus) -> Vec<String> {
    let SloStatus { slo, record, .. } = status;
    let record_note = record.as_ref().and_then(|record| backfill_note(slo, record));
    let mut notes: Vec<String> = slo.notes.iter().cloned().chain(record_note).collect();
    if let Some(minute) = status.silent_since {
        notes.push(format!("there was no request since {}", time(minute)));
    }
    if let Some(threshold) = status.effective_threshold.map(Duration::from_nanos) {
        notes.push(format!("the effective threshold is {threshold:.2?}"));
    }
    if status.unknown_spans > 0 {
        notes.push(format!(
            "the counts are incomplete: rollups lack the name or attribute of {} spans, which have \
             expired, were sampled, or are still being counted",
            status.unknown_spans
        ));
    }
    notes
}

/// A warning if part of the window was backfilled, or not counted at all.
fn backfill_note(slo: &Slo, record: &RecordedHistory) -> Option<String> {
    let start = record.history().until().saturating_sub(slo.minutes());
    let (minute, what) = match uncounted_before(slo, record) {
        Some(minute) if record.is_backfilling() => (minute, "are still being counted"),
        Some(minute) => (minute, "are missing: counting them exceeded a limit of queries"),
        None => (record.began(), "were counted as far as their spans were still stored"),
    };
    (minute > start).then(|| format!("requests before {} {what}", time(minute)))
}

/// The minute of the window before which spans have not been counted.
fn uncounted_before(slo: &Slo, record: &RecordedHistory) -> Option<Minute> {
    let start = record.history().until().saturating_sub(slo.minutes());
    record.uncounted_before().filter(|minute| *minute > start)
}

fn seconds(minute: Minute) -> u64 {
    u64::from(minute) * 60
}

#[cfg(test)]
mod tests {
    use clew_api::NumberOrText;
    use clew_api::slos::SloDefinition;

    /// Definitions are stored as they were written, and read by the parser for files.
    #[test]
    fn the_parser_knows_every_field_of_a_definition() {
        let text = |text: &str| Some(text.to_owned());
        let by_name = SloDefinition {
            name: text("orders"),
            description: text("Orders are fast"),
            service: text("shop"),
            namespace: text("web"),
            environment: text("production"),
            operation: text("POST *"),
            filter: None,
            good: text("{ status = ok }"),
            bad: None,
            faster_than: text("500ms"),
            target: NumberOrText::Number(99.into()),
            window: text("7d"),
            requests_min: Some(NumberOrText::Number(5.into())),
            warnings: Vec::new(),
        };
        let by_filter = SloDefinition {
            filter: text("{ kind = server }"),
            good: None,
            bad: text("{ status = error }"),
            namespace: None,
            environment: None,
            operation: None,
            ..by_name.clone()
        };
        for definition in [by_name, by_filter] {
            let sent = serde_json::to_value(definition).unwrap();
            assert_eq!(clew_slo::read_one("orders", &sent).unwrap().1, sent);
        }
    }
}
