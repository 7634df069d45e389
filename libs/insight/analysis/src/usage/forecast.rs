//! Tries sampling rules on a bounded sample of a tenant's traces, or proposes some.

use std::ops::Range;
use std::time::Duration;

use clew_api::PartialNotice;
use clew_api::sampling::{CurrentSamplingRules, SamplingForecast};
use clew_coordinator::PartialResult;
use clew_engine::{SearchPlan, count_trace, envelope_bytes, search_traces, traces_bytes};
use clew_model::otlp::round_count;
use clew_model::time::format_rfc3339;
use clew_model::{ErrorKind, TenantId, Trace};
use clew_rollup::{
    FamilySet, Minute, RequestClass, RollupBuilder, RollupOptions, RollupSelection, RollupSeries,
    SeriesFamily, ServiceScope,
};
use clew_runtime::{ServiceError, memory_budget};
use clew_sampling::{
    SampleForecast, SampledTrace, SamplingRuleError, SamplingRuleSet, TenantSamplingRules, TopSpan,
    TraceSample,
};
use clew_traceql::Query;
use clew_usage::{RetentionPolicy, UsageTotals};

use super::{Result, UsageRequest, UsageScan};
use crate::TenantReader;
use crate::minutes::time_range;

/// The sample has at most this many traces, and fewer if these would have more than [`SPANS_MAX`].
const TRACES_MAX: f64 = 5_000.0;
const TRACES_MIN: f64 = 200.0;
const SPANS_MAX: f64 = 60_000.0;

/// The traces stay in memory while rules are tried. A sample ends early at this size.
const MEMORY_BYTES_MAX: u64 = 48 << 20;

/// The most rules that a warning quotes.
const NAMED_RULES_MAX: usize = 5;

/// The rules that a forecast is for.
#[derive(Debug, Clone)]
pub enum ForecastSubject {
    Current,
    Rules(Vec<String>),
    /// Proposed rules that keep this share of the stored bytes, from this age on.
    Target {
        share: f64,
        age: Duration,
    },
}

#[derive(Debug, Clone)]
pub struct ForecastRequest {
    pub tenant: TenantId,
    pub minutes: Range<Minute>,
    pub current: CurrentSamplingRules,
    pub subject: ForecastSubject,
    /// That of tenants without their own.
    pub retention: RetentionPolicy,
}

/// Rules, and what they keep of a sample.
struct RuleTrial {
    texts: Vec<String>,
    rules: TenantSamplingRules,
    forecast: SampleForecast,
    warnings: Vec<String>,
}

/// `reader` is for the tenant of the request.
///
/// # Errors
/// [`ServiceError`] if the rules are invalid, if a limit is exceeded, or if nothing can be read.
pub async fn forecast_sampling(
    reader: TenantReader<'_>,
    request: ForecastRequest,
) -> Result<PartialResult<SamplingForecast>> {
    let timeout_at = reader.monotonic().saturating_add(reader.timeout());
    let usage = UsageRequest {
        minutes: request.minutes.clone(),
        scope: ServiceScope::ALL,
        service: None,
        limit: 0,
        rules: None,
        is_quick: false,
        retention: request.retention,
    };
    let (mut scan, empty) = Box::pin(UsageScan::start(reader, &usage)).await?;
    let range = time_range(&empty.selection().minutes);
    let totals = Box::pin(scan.read_totals(empty, None, &ServiceScope::ALL)).await?;
    let stored = Box::pin(reader.stored_totals(range, &mut scan.missing)).await?;
    let blocks =
        Box::pin(reader.block_composition(&request.tenant, range, &mut scan.missing)).await?;
    let retention = Box::pin(reader.retention(request.retention)).await;
    let traces = Box::pin(scan.read_traces(&totals, stored.spans_per_trace())).await?;

    let (current, options, clock) =
        (request.current.clone(), reader.rollup_options(), reader.clock());
    let try_rules = move || {
        // The request has timed out by then, but that does not stop this thread.
        let is_late = || clock.monotonic() >= timeout_at;
        let matcher = |query: &Query, at: &[usize]| match_spans(&traces, query, at, &is_late);
        let described = describe_traces(&traces, options);
        let mut sample = TraceSample::new(&described, blocks.fixed_share, &matcher);
        let trial = run_trial(&mut sample, request);
        (!is_late()).then_some(trial)
    };
    let trial = reader.compute(try_rules).await?.ok_or_else(|| {
        let message = "the rules could not be tried in time: use fewer or simpler ones";
        ServiceError::new(ErrorKind::Invalid, "too_many_rules", message)
    })?;
    let RuleTrial { texts, rules, forecast, mut warnings } = trial.map_err(|error| {
        ServiceError::new(ErrorKind::Invalid, "rules", format!("rules: {error}"))
    })?;

    if blocks.is_thinned {
        warnings.push(
            "sampling has already thinned this time range, so shares refer to what is left of it"
                .to_owned(),
        );
    }
    let per_day = stored.bytes_per_day(&totals).filter(|_| !blocks.is_thinned);
    let at_retention = |stages: &[(Duration, f64)]| retention?.steady_bytes(per_day?, stages);
    let stages = Vec::from_iter(
        forecast.stages.iter().map(|it| (Duration::from_secs(it.after_seconds), it.stored_share)),
    );
    let value = SamplingForecast {
        start: format_rfc3339(range.start),
        end: format_rfc3339(range.end),
        current,
        rules: texts,
        keeps_failed_traces: rules.keeps_failed_traces(),
        spans: round_count(totals.spans()),
        stored_bytes: round_count(stored.range_bytes()),
        kept_bytes: round_count(stored.range_bytes() * forecast.stored_share()),
        retention_seconds: retention.and_then(RetentionPolicy::seconds),
        bytes_at_retention: at_retention(&[]),
        kept_bytes_at_retention: at_retention(&stages),
        sample: forecast.all,
        stages: forecast.stages,
        services: forecast.services,
        warnings,
        partial: PartialNotice::new(scan.missing.message()),
    };
    Ok(PartialResult { value, missing: scan.missing })
}

impl UsageScan<'_> {
    /// A uniform sample of whole traces.
    async fn read_traces(
        &mut self,
        totals: &UsageTotals,
        spans_per_trace: Option<f64>,
    ) -> Result<Vec<Trace>> {
        let wanted = (SPANS_MAX / spans_per_trace.unwrap_or(1.0)).clamp(TRACES_MIN, TRACES_MAX);
        let request =
            totals.uniform_sample(usize::try_from(round_count(wanted)).unwrap_or(usize::MAX));
        let mut cursor = self.start_sample(&request)?;
        let (mut traces, mut bytes) = (Vec::new(), 0);
        let mut reservation = memory_budget::new_reservation();
        while bytes < MEMORY_BYTES_MAX {
            let Some((batch, _memory)) = self.next_traces(&mut cursor).await? else { break };
            bytes += traces_bytes(&batch) + envelope_bytes(&batch);
            reservation.set(bytes + cursor.memory_bytes()).await?;
            traces.extend(batch);
        }
        self.missing.merge(cursor.take_missing());
        self.reservations.push(reservation);
        Ok(traces)
    }
}

fn describe_traces(traces: &[Trace], options: RollupOptions) -> Vec<SampledTrace> {
    let families = FamilySet::NONE.with(SeriesFamily::Requests);
    let selection =
        RollupSelection { families, histograms: FamilySet::NONE, ..RollupSelection::ALL };
    let options = RollupOptions { replace_ids: true, ..options };
    let request_class = |trace: &Trace| -> Option<RequestClass> {
        let mut builder = RollupBuilder::new(selection.clone()).with_options(options.clone());
        count_trace(trace, &mut builder).ok()?;
        builder.take().series().iter().find_map(|series| match series {
            RollupSeries::Request { class, .. } => Some(class.clone()),
            _ => None,
        })
    };
    let describe = |trace: &Trace| {
        let summary = trace.summary();
        let class = match summary.root_name {
            Some(_) => request_class(trace),
            None => TopSpan::find(trace)
                .filter(|top| top.is_entry)
                .and_then(|top| request_class(&top.rooted_trace())),
        };
        let bytes = trace.spans.iter().map(|span| span.bytes.len() as u64).sum();
        SampledTrace { summary, bytes, class }
    };
    traces.iter().map(describe).collect()
}

/// See [`clew_sampling::SpanMatcher`].
fn match_spans(
    traces: &[Trace],
    query: &Query,
    positions: &[usize],
    is_late: &dyn Fn() -> bool,
) -> Vec<Option<bool>> {
    let plan = SearchPlan::for_single_traces(query).ok();
    let matches = |at: &usize| {
        let plan = plan.as_ref().filter(|_| !is_late())?;
        let found = search_traces(std::slice::from_ref(traces.get(*at)?), plan).ok()?;
        Some(!found.traces.is_empty())
    };
    positions.iter().map(matches).collect()
}

fn run_trial(
    sample: &mut TraceSample<'_>,
    ForecastRequest { tenant, current, subject, .. }: ForecastRequest,
) -> std::result::Result<RuleTrial, SamplingRuleError> {
    let current_rules = SamplingRuleSet::parse(&current.rules)?.for_tenant(&tenant);
    let texts = match &subject {
        ForecastSubject::Current => current.rules,
        ForecastSubject::Rules(texts) => texts.clone(),
        ForecastSubject::Target { share, age } => sample.propose(*share, *age, &current_rules)?,
    };
    let parsed = SamplingRuleSet::parse(&texts)?;
    let rules = parsed.for_tenant(&tenant);
    let forecast = sample.forecast(&rules);
    let mut warnings = Vec::from_iter(parsed.warnings().iter().map(ToString::to_string));
    if rules.iter().any(|rule| rule.is_budgeted) {
        warnings.push("what `keep some` may remove counts as kept here".to_owned());
    }
    let dropped = current_rules.missing_from(&rules);
    if !dropped.is_empty() {
        let named = dropped.iter().take(NAMED_RULES_MAX).map(|rule| format!("`{rule}`"));
        let more = dropped.len().saturating_sub(NAMED_RULES_MAX);
        let list = Vec::from_iter(named.chain((more > 0).then(|| format!("and {more} more"))));
        warnings.push(format!("these current rules would no longer apply: {}", list.join(", ")));
    }
    match subject {
        _ if forecast.all.traces == 0 => {
            warnings.push("there are no traces in this time range".to_owned());
        }
        ForecastSubject::Target { share, .. } if forecast.stored_share() > share => {
            warnings.push(format!(
                "the target is out of reach: {:.0}% stay, for failed and slow traces, for endpoints \
                 that are not among the most frequent, for the current rules, and for span metrics",
                100.0 * forecast.stored_share()
            ));
        }
        ForecastSubject::Target { .. } if rules.missing_from(&current_rules).is_empty() => {
            warnings.push("the current rules already reach the target".to_owned());
        }
        _ => {}
    }
    Ok(RuleTrial { texts, rules, forecast, warnings })
}

#[cfg(test)]
mod tests;
