//! The series of SLOs, with the names and labels of Sloth, so that its dashboards work.
//!
//! With Sloth, recording rules compute them every 30 seconds. Here, they are computed at query
//! time.

use std::fmt::Debug;
use std::sync::Arc;

use clew_rollup::{RollupSelection, RollupSeries, SeriesStats, ServiceSet};

use crate::labels::{Labels, NAME};
use crate::selector::SeriesSelector;

/// The metric that is 1 while an alert fires.
const ALERTS: &str = "ALERTS";

const CONSTANTS: [&str; 4] =
    ["slo:objective:ratio", "slo:error_budget:ratio", "slo:time_period:days", "sloth_slo_info"];

/// Sums of fractions are not exact. Within this margin, a value counts as equal to a threshold.
const TOLERANCE: f64 = 1e-9;

/// The requests of an SLO in the stats of a series.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct IndicatorCounts {
    pub good: f64,
    pub total: f64,
    /// Whether the rollup has further spans of which it cannot tell how they count.
    pub has_unknown: bool,
}

/// Decides which requests count, and which of them are good.
pub trait ServiceLevelIndicator: Send + Sync + Debug {
    /// The services whose spans may count.
    fn services(&self) -> ServiceSet;

    /// Adds the details that counting needs to a selection.
    fn add_fields_to(&self, selection: &mut RollupSelection);

    /// Whether requests in a rollup series may count.
    fn may_count(&self, series: &RollupSeries) -> bool;

    fn count(&self, series: &RollupSeries, stats: &SeriesStats) -> IndicatorCounts;
}

#[derive(Debug, Clone)]
pub struct SloObjective {
    pub service: String,
    pub name: String,
    /// The target share of good requests.
    pub target: f64,
    /// The window of the SLO, in minutes.
    pub minutes: u32,
    /// Counts its requests in rollups. `None` if they lack a field that it needs.
    pub indicator: Option<Arc<dyn ServiceLevelIndicator>>,
    /// The caller [adds](crate::SeriesLoader::add_recorded) the requests that rollups do not know
    /// under this key.
    pub key: u64,
    pub alert_rules: Vec<AlertRule>,
}

/// An alert that fires while any of its conditions holds.
#[derive(Debug, Clone)]
pub struct AlertRule {
    /// All labels of the alert, including `alertname`.
    pub labels: Labels,
    pub conditions: Vec<BurnRateCondition>,
}

/// Holds if the error budget burns more than `factor` times too fast in both windows.
#[derive(Debug, Clone, Copy)]
pub struct BurnRateCondition {
    pub long_minutes: u32,
    pub short_minutes: u32,
    pub factor: f64,
    /// The minimum number of requests in the long window.
    pub requests_min: u64,
}

/// How the value of an SLO's series is computed. Windows are in minutes.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum SloMeasure {
    Constant(f64),
    /// The share of bad requests.
    ErrorRatio(u32),
    /// The rate at which the error budget is spent, as a multiple of the sustainable rate.
    BurnRate(u32),
    /// The share of the error budget that is left.
    BudgetLeft(u32),
    /// 1 while the alert rule at this position fires.
    Alert(usize),
}

/// An SLO series that is computed from request counts.
struct SloRatio {
    name: &'static str,
    /// The value of `sloth_window`, and the minutes. If not set, it is the window of the SLO.
    window: Option<(&'static str, u32)>,
    measure: fn(u32) -> SloMeasure,
}

const fn ratio(
    name: &'static str,
    window: Option<(&'static str, u32)>,
    measure: fn(u32) -> SloMeasure,
) -> SloRatio {
    SloRatio { name, window, measure }
}

const RATIOS: [SloRatio; 11] = [
    ratio("slo:sli_error:ratio_rate5m", Some(("5m", 5)), SloMeasure::ErrorRatio),
    ratio("slo:sli_error:ratio_rate30m", Some(("30m", 30)), SloMeasure::ErrorRatio),
    ratio("slo:sli_error:ratio_rate1h", Some(("1h", 60)), SloMeasure::ErrorRatio),
    ratio("slo:sli_error:ratio_rate2h", Some(("2h", 120)), SloMeasure::ErrorRatio),
    ratio("slo:sli_error:ratio_rate6h", Some(("6h", 360)), SloMeasure::ErrorRatio),
    ratio("slo:sli_error:ratio_rate1d", Some(("1d", 1_440)), SloMeasure::ErrorRatio),
    ratio("slo:sli_error:ratio_rate3d", Some(("3d", 4_320)), SloMeasure::ErrorRatio),
    ratio("slo:sli_error:ratio_rate30d", Some(("30d", 43_200)), SloMeasure::ErrorRatio),
    ratio("slo:current_burn_rate:ratio", Some(("", 5)), SloMeasure::BurnRate),
    ratio("slo:period_burn_rate:ratio", None, SloMeasure::BurnRate),
    ratio("slo:period_error_budget_remaining:ratio", None, SloMeasure::BudgetLeft),
];

impl SloObjective {
    /// The labels of the series `name`.
    fn labels(&self, name: &'static str, more: &[(&'static str, &str)]) -> Labels {
        let id = format!("{}-{}", self.service, self.name);
        let own = [
            (NAME, name),
            ("sloth_id", &*id),
            ("sloth_service", &self.service),
            ("sloth_slo", &self.name),
        ];
        let pairs = own.iter().chain(more);
        Labels::new(pairs.map(|(name, value)| ((*name).into(), Arc::from(*value))))
    }

    /// All series of the SLO.
    pub(crate) fn series(&self) -> Vec<(Labels, SloMeasure)> {
        let percent = format!("{:.10}", self.target * 100.0);
        let percent = percent.trim_end_matches('0').trim_end_matches('.');
        let about = [("sloth_mode", "clew"), ("sloth_objective", percent), ("sloth_spec", "clew")];
        let [objective, budget, days, info] = CONSTANTS;
        let constants = [
            (self.labels(objective, &[]), self.target),
            (self.labels(budget, &[]), 1.0 - self.target),
            (self.labels(days, &[]), f64::from(self.minutes) / 1_440.0),
            (self.labels(info, &about), 1.0),
        ];
        let constants = constants.map(|(labels, value)| (labels, SloMeasure::Constant(value)));
        let ratios = RATIOS.iter().map(|SloRatio { name, window, measure }| {
            let (label, minutes) = window.unwrap_or(("", self.minutes));
            (self.labels(name, &[("sloth_window", label)]), measure(minutes))
        });
        let alerts = self.alert_rules.iter().enumerate().map(|(position, rule)| {
            let labels = rule.labels.with(NAME.into(), ALERTS.into());
            (labels.with("alertstate".into(), "firing".into()), SloMeasure::Alert(position))
        });
        constants.into_iter().chain(ratios).chain(alerts).collect()
    }

    /// The windows whose requests a value depends on.
    pub(crate) fn windows(&self, measure: SloMeasure) -> Vec<u32> {
        match measure {
            SloMeasure::Constant(_) => Vec::new(),
            SloMeasure::ErrorRatio(minutes)
            | SloMeasure::BurnRate(minutes)
            | SloMeasure::BudgetLeft(minutes) => vec![minutes],
            SloMeasure::Alert(rule) => {
                let conditions = self.alert_rules[rule].conditions.iter();
                conditions.flat_map(|one| [one.long_minutes, one.short_minutes]).collect()
            }
        }
    }

    /// `requests` returns the good requests and all requests in one of the
    /// [windows](SloObjective::windows). Without any requests, there is no ratio.
    pub(crate) fn value(
        &self,
        measure: SloMeasure,
        requests: impl Fn(u32) -> (f64, f64),
    ) -> Option<f64> {
        let error_ratio = |minutes: u32| {
            let (good, total) = requests(minutes);
            (total > 0.0).then(|| (1.0 - good / total).clamp(0.0, 1.0))
        };
        let burn_rate = |minutes: u32| Some(error_ratio(minutes)? / (1.0 - self.target));
        let holds = |condition: &BurnRateCondition| {
            let BurnRateCondition { long_minutes, short_minutes, factor, requests_min } =
                *condition;
            let burns = |minutes| burn_rate(minutes).is_some_and(|rate| rate > factor + TOLERANCE);
            requests(long_minutes).1 * (1.0 + TOLERANCE) >= requests_min as f64
                && burns(long_minutes)
                && burns(short_minutes)
        };
        match measure {
            SloMeasure::Constant(value) => Some(value),
            SloMeasure::ErrorRatio(minutes) => error_ratio(minutes),
            SloMeasure::BurnRate(minutes) => burn_rate(minutes),
            SloMeasure::BudgetLeft(minutes) => Some(1.0 - burn_rate(minutes)?),
            SloMeasure::Alert(rule) => {
                self.alert_rules[rule].conditions.iter().any(holds).then_some(1.0)
            }
        }
    }
}

/// Whether a selector can match any series of an SLO by its name.
pub(crate) fn names_slo_series(selector: &SeriesSelector) -> bool {
    let mut names = CONSTANTS.into_iter().chain(RATIOS.iter().map(|ratio| ratio.name));
    selector.names(ALERTS) || names.any(|name| selector.names(name))
}

/// Whether a selector asks for a series of an SLO. Alerts have the label `service`, but
/// `{service="shop"}` asks for metrics from spans, and must not read days of requests.
pub(crate) fn selects(selector: &SeriesSelector, labels: &Labels) -> bool {
    let is_singled_out = || {
        !selector.names("traces_spanmetrics_calls_total")
            || selector.mentions(ALERTS)
            || labels
                .iter()
                .any(|(name, _)| ![NAME, "service"].contains(&name) && selector.requires(name))
    };
    selector.matches(labels) && (labels.get(NAME) != ALERTS || is_singled_out())
}

#[cfg(test)]
mod tests {
    use clew_model::time::MINUTE_MILLIS;
    use clew_rollup::{Rollup, SeriesDetail, ServiceIdentity};

    use super::*;
    use crate::{EvalGrid, PromqlLimits, PromqlPlan, PromqlValue, QueryBudget, SeriesLoader};

    /// Counts all spans. Those without an error are good.
    #[derive(Debug)]
    struct Spans;

    impl ServiceLevelIndicator for Spans {
        fn services(&self) -> ServiceSet {
            ServiceSet::Named(vec!["shop".into()])
        }

        fn add_fields_to(&self, _: &mut RollupSelection) {}

        fn may_count(&self, series: &RollupSeries) -> bool {
            matches!(series, RollupSeries::Operation { .. })
        }

        fn count(&self, _: &RollupSeries, stats: &SeriesStats) -> IndicatorCounts {
            let (good, total) = ((stats.count - stats.errors) as f64, stats.count as f64);
            IndicatorCounts { good, total, has_unknown: false }
        }
    }

    /// The values of a query after ten minutes with 90 good and 10 bad requests each.
    fn values(query: &str) -> Vec<(String, f64)> {
        let mut rollup = Rollup::default();
        let service = ServiceIdentity::named("shop");
        let series = RollupSeries::Operation {
            service,
            name: "x".into(),
            kind: 2,
            status: 0,
            detail: SeriesDetail::default(),
        };
        for minute in 1_000..1_010 {
            let stats = rollup.stats_mut(minute, &series);
            (0..100).for_each(|at| stats.count(1_000, at < 10, 0));
        }
        let now = 1_010 * MINUTE_MILLIS;
        let objective = SloObjective {
            service: "shop".to_owned(),
            name: "orders".to_owned(),
            target: 0.8,
            minutes: 1_440,
            indicator: Some(Arc::new(Spans)),
            key: 0,
            // The burn rate is 0.5, and there are 1,000 requests.
            alert_rules: [("fires", 0.4, 1_000), ("slow", 0.5, 0), ("few", 0.4, 1_001)]
                .map(|(name, factor, requests_min)| AlertRule {
                    labels: Labels::new([
                        ("alertname".into(), name.into()),
                        ("service".into(), "shop".into()),
                    ]),
                    conditions: vec![BurnRateCondition {
                        long_minutes: 60,
                        short_minutes: 5,
                        factor,
                        requests_min,
                    }],
                })
                .into(),
        };
        let limits = PromqlLimits { series_max: 100, values_max: 1_000 };
        let plan = PromqlPlan::new(query, EvalGrid::instant(now)).unwrap();
        let budget = &mut QueryBudget::new(usize::MAX);
        let mut loader = SeriesLoader::new(&plan, &[objective], now, limits, budget).unwrap();
        for read in loader.required_reads() {
            let mut part = rollup.clone();
            part.project(&read.selection);
            loader.add(&part, &read, budget).unwrap();
        }
        let PromqlValue::Vector(rows) = loader.finish(budget).unwrap() else { panic!("no vector") };
        rows.iter().map(|row| (row.labels.to_string(), row.values[0].unwrap())).collect()
    }

    #[test]
    fn slos_have_the_series_that_sloths_dashboards_read() {
        let found = values("slo:sli_error:ratio_rate5m{sloth_service=\"shop\"}");
        let labels = "{__name__=\"slo:sli_error:ratio_rate5m\", sloth_id=\"shop-orders\", \
                      sloth_service=\"shop\", sloth_slo=\"orders\", sloth_window=\"5m\"}";
        assert_eq!(found.len(), 1);
        assert_eq!(found[0].0, labels);
        assert!((found[0].1 - 0.1).abs() < 1e-9);
        assert_eq!(values("slo:sli_error:ratio_rate5m{sloth_service=\"bank\"}"), []);
        let left = values("slo:period_error_budget_remaining:ratio");
        assert!((left[0].1 - 0.5).abs() < 1e-9, "{left:?}");
        let burn = values("slo:current_burn_rate:ratio / on (sloth_id) slo:objective:ratio");
        assert!((burn[0].1 - 0.625).abs() < 1e-9, "{burn:?}");
        let info = values("sloth_slo_info");
        assert!(info[0].0.contains("sloth_objective=\"80\""), "{info:?}");
        assert_eq!(values("{__name__=~\"slo:.+|sloth_slo_info\"}").len(), 15);
    }

    #[test]
    fn alerts_fire_while_both_windows_burn() {
        let labels = "{__name__=\"ALERTS\", alertname=\"fires\", alertstate=\"firing\", \
                      service=\"shop\"}";
        assert_eq!(values("ALERTS"), [(labels.to_owned(), 1.0)]);
        assert_eq!(values("{alertname=~\".+\"}").len(), 1);
        // There are too few requests before, and the short window is empty five minutes later.
        assert_eq!(values("count_over_time(ALERTS[30m] offset -10m)")[0].1, 5.0);
        assert!(values("{service=\"shop\"}").iter().all(|(labels, _)| !labels.contains(ALERTS)));
    }

    #[test]
    fn the_change_of_a_gauge_is_computed_from_its_samples() {
        assert_eq!(values("delta(slo:objective:ratio[5m])")[0].1, 0.0);
        assert!(values("idelta(slo:period_error_budget_remaining:ratio[5m])")[0].1.abs() < 1e-9);
    }
}
