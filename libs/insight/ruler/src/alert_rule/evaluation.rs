//! Runs the query of an alert rule, at most once a minute.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use clew_api::alert_rules::RuleAlert;
use clew_block::StepGrid;
use clew_coordinator::request::metrics::{MetricsParams, MetricsRequest, MetricsSampling};
use clew_coordinator::{MetricsOutput, PartialResult, SeriesProgress};
use clew_diagnose::encode::time;
use clew_model::text::shorten;
use clew_model::{ErrorKind, TenantId};
use clew_rollup::{MINUTE_NANOS, Minute, to_minute};
use clew_runtime::ServiceError;
use clew_traceql::ParsedQuery;
use clew_traceql::series::{NAME_LABEL, StepSeries};

use super::RuleKey;
use super::definition::AlertRule;
use super::state::{ALERTS_MAX, NO_DATA, RuleResult, RuleState, SeriesId};
use crate::ruler::Ruler;

/// A minute is evaluated this long after its end, because SDKs and collectors export in batches.
const EXPORT_DELAY: Duration = Duration::from_secs(20);

/// Number of example traces of an alert.
const TRACES_MAX: u32 = 3;

/// The examples of each alert take a query that reads spans. An evaluation runs at most so many.
const EXAMPLE_QUERIES_MAX: usize = 10;

/// An alert that lasts gets new examples this often, before the old ones expire.
const EXAMPLE_MINUTES: u32 = 10;

const LABEL_CHARS_MAX: usize = 200;

const OUT_OF_TIME: &str = "there was no time left to evaluate it; make the slowest rules cheaper";

/// The steps of a query, each as long as the window of its rule.
#[derive(Debug, Clone, Copy)]
pub(super) struct RuleWindows {
    pub(super) minutes: u32,
    pub(super) count: u32,
    /// The minute before which the last one ends.
    pub(super) end: Minute,
}

impl Ruler {
    /// The minute before which the windows of rules end now.
    pub(super) fn evaluated_minute(&self) -> Minute {
        to_minute(self.deps.clock.now_unix().saturating_sub(EXPORT_DELAY).0)
    }

    /// The state of a rule. It is evaluated if that is due, until the monotonic time `deadline`.
    pub(super) async fn update_rule(
        &self,
        key: &RuleKey,
        rule: &Arc<AlertRule>,
        deadline: Duration,
    ) -> RuleState {
        let (clock, states) = (&self.deps.clock, &self.alert_rules.states);
        let (minute, began) = (self.evaluated_minute(), clock.monotonic());
        let mut known = states.lock().get(key).cloned().unwrap_or_default();
        let last = known.evaluated.as_ref().filter(|(of, _)| of == rule).map(|(_, at)| *at);
        match last {
            Some(last) if last == minute => return known,
            Some(_) => known.history.retain(|at, _| at.saturating_add(rule.pending) >= minute),
            None => known.history.clear(),
        }
        let mut result = None;
        if let Some(left) = deadline.checked_sub(began) {
            let evaluation = Box::pin(self.evaluate_rule(&key.0, rule, minute, &mut known));
            result = clock.timeout(left, evaluation).await;
        }
        let is_late = result.is_none();
        let result = result.unwrap_or_else(|| Ok(RuleResult::failed(OUT_OF_TIME.to_owned())));
        let result = result.unwrap_or_else(|error| RuleResult::failed(error.message));
        let outcome = if result.problem.is_none() { "done" } else { "failed" };
        self.metrics.rule_evaluations.with_label_values(&[outcome]).inc();

        // A request may have evaluated the rule meanwhile, so this builds on the latest alerts.
        let mut states = states.lock();
        let state = states.entry(key.clone()).or_default();
        state.apply(result, minute);
        let took = clock.monotonic().saturating_sub(began);
        state.took = if is_late { state.took.max(took) } else { took };
        state.history = known.history;
        // The next caller may have more time, and goes on with the history that there is by now.
        let evaluated = minute.saturating_sub(u32::from(is_late));
        state.evaluated = Some((Arc::clone(rule), evaluated));
        state.clone()
    }

    /// The alerts of a rule at a minute. Those that the query has returned in every minute of `for` fire.
    async fn evaluate_rule(
        &self,
        tenant: &TenantId,
        rule: &AlertRule,
        minute: Minute,
        known: &mut RuleState,
    ) -> Result<RuleResult, ServiceError> {
        let (mut result, series) = self.run_rule(tenant, rule, minute).await?;
        if result.problem.is_none() {
            known.history.insert(minute, result.alerts.keys().copied().collect());
        }
        let is_recent = known.evaluated.as_ref().is_some_and(|(_, at)| minute <= at + 2);
        let mut unproven = Vec::new();
        for (id, alert) in &mut result.alerts {
            match known.alerts.get(id).filter(|known| is_recent && known.firing) {
                Some(known) => alert.since.clone_from(&known.since),
                None => unproven.push(*id),
            }
        }
        for earlier in (minute.saturating_sub(rule.pending)..minute).rev() {
            if unproven.is_empty() {
                break;
            }
            let returned = match known.history.entry(earlier) {
                Entry::Occupied(returned) => returned.get().clone(),
                Entry::Vacant(unknown) => {
                    let (found, _) = self.run_rule(tenant, rule, earlier).await?;
                    let (returned, is_complete) =
                        (found.alerts.into_keys().collect(), found.problem.is_none());
                    result.problem = result.problem.or(found.problem);
                    if is_complete { unknown.insert(returned).clone() } else { returned }
                }
            };
            for (id, alert) in result.alerts.iter_mut().filter(|(id, _)| unproven.contains(id)) {
                match returned.contains(id) {
                    true => alert.since = time(earlier),
                    false => alert.firing = false,
                }
            }
            unproven.retain(|id| returned.contains(id));
        }
        if known.evaluated.as_ref().is_some_and(|(of, _)| is_recent && **of == *rule) {
            for (id, alert) in &mut result.alerts {
                alert.traces = known.alerts.get(id).map(|of| of.traces.clone()).unwrap_or_default();
            }
        }
        let is_due =
            |alert: &RuleAlert| alert.traces.is_empty() || minute.is_multiple_of(EXAMPLE_MINUTES);
        let mut due = Vec::from_iter(result.alerts.iter_mut().filter(|(_, alert)| is_due(alert)));
        due.sort_by_key(|(_, alert)| (!alert.traces.is_empty(), !alert.firing));
        for (id, alert) in due.into_iter().take(EXAMPLE_QUERIES_MAX) {
            let Some(series) = series.iter().find(|of| series_id(of) == *id) else { continue };
            // An alert is worth sending without examples.
            if let Some(traces) = Box::pin(self.find_examples(tenant, rule, minute, series)).await {
                alert.traces = traces;
            }
        }
        Ok(result)
    }

    /// The series of one window: as firing alerts, and as the query returns them.
    async fn run_rule(
        &self,
        tenant: &TenantId,
        rule: &AlertRule,
        end: Minute,
    ) -> Result<(RuleResult, Vec<StepSeries>), ServiceError> {
        let windows = RuleWindows { minutes: rule.window, count: 1, end };
        let PartialResult { value: found, mut missing } =
            self.query_windows(tenant, &rule.query, windows, 0).await?;
        let alert = |labels, value| RuleAlert {
            labels,
            value,
            firing: true,
            since: time(end),
            traces: Vec::new(),
        };
        let with_value = found.series.iter().filter_map(|series| {
            let value = series.values.first().copied().filter(|value| value.is_finite())?;
            Some((series_id(series), alert(series_labels(series), Some(value))))
        });
        let mut alerts = Vec::from_iter(with_value.take(ALERTS_MAX + 1));
        let counts = if alerts.is_empty() { rule.no_data_queries() } else { Vec::new() };
        let mut lacks_data = !counts.is_empty();
        for count in &counts {
            let counted = self.query_windows(tenant, count, windows, 0).await?;
            missing.merge(counted.missing);
            let mut values = counted.value.series.iter().flat_map(|of| &of.values);
            lacks_data &= values.all(|of| of.is_nan() || *of == 0.0);
        }
        let mut problem =
            missing.causes().map(|causes| format!("some spans cannot be read: {causes}"));
        match problem {
            None if lacks_data => alerts.push((NO_DATA, alert(BTreeMap::new(), None))),
            Some(_) if !rule.fires_on_partial_data() => alerts.clear(),
            _ => {}
        }
        if alerts.len() > ALERTS_MAX {
            alerts.truncate(ALERTS_MAX);
            problem = Some(format!(
                "the query returns more than {ALERTS_MAX} series; group by fewer fields, or add topk()"
            ));
        }
        Ok((RuleResult { alerts: alerts.into_iter().collect(), problem }, found.series))
    }

    /// The IDs of some traces that count for a series.
    async fn find_examples(
        &self,
        tenant: &TenantId,
        rule: &AlertRule,
        end: Minute,
        series: &StepSeries,
    ) -> Option<Vec<String>> {
        let windows = RuleWindows { minutes: rule.window, count: 1, end };
        let query = rule.example_query(&series.labels)?;
        let found = self.query_windows(tenant, &query, windows, TRACES_MAX).await.ok()?.value;
        let same = found.series.iter().filter(|of| series_id(of) == series_id(series));
        let labels = same.flat_map(|of| &of.exemplars).flat_map(|exemplar| &exemplar.labels);
        let ids = labels.filter(|(name, _)| &**name == "trace:id");
        let ids = BTreeSet::from_iter(ids.map(|(_, id)| format!("{:0>32}", id.text())));
        Some(ids.into_iter().collect())
    }

    /// Runs a query on whole minutes, which lets rollups answer it if they can.
    pub(super) async fn query_windows(
        &self,
        tenant: &TenantId,
        query: &ParsedQuery,
        RuleWindows { minutes, count, end }: RuleWindows,
        exemplars: u32,
    ) -> Result<PartialResult<MetricsOutput>, ServiceError> {
        let [step, end] = [minutes, end].map(|minutes| u64::from(minutes) * MINUTE_NANOS);
        let start = end.saturating_sub(step * u64::from(count));
        let (start_nanos, end) = (Some(start), Some(end));
        let parameters =
            MetricsParams { query: query.clone(), start: start_nanos, end, ..Default::default() };
        let checked =
            parameters.check(self.coordinator.query_limits(), self.deps.clock.now_unix())?;
        let grid = StepGrid::new(start, step, count).ok_or_else(|| {
            ServiceError::new(ErrorKind::Invalid, "request", "the window is empty")
        })?;
        let sampling = MetricsSampling::Never;
        let request = MetricsRequest { grid, window: step, exemplars, sampling, ..checked };
        let (tenants, progress) = (std::slice::from_ref(tenant), SeriesProgress::default());
        Box::pin(self.coordinator.metrics(tenants, &request, &progress)).await
    }
}

fn series_id(series: &StepSeries) -> SeriesId {
    let labels = series.labels.iter().filter(|(name, _)| &**name != NAME_LABEL);
    let texts = labels.map(|(name, value)| format!("{name}={}", value.0));
    texts.fold(1, |seed, text| clew_model::hash::hash(seed, text.as_bytes())).max(NO_DATA + 1)
}

pub(super) fn series_labels(series: &StepSeries) -> BTreeMap<String, String> {
    let labels = series.labels.iter().filter(|(name, _)| &**name != NAME_LABEL);
    let texts = labels.map(|(name, of)| (name.to_string(), shorten(&of.text(), LABEL_CHARS_MAX)));
    texts.collect()
}
