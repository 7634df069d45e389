//! The series of SLOs, with the names and labels of Sloth, so that its dashboards work.
//!
//! Sloth has Prometheus compute them every 30 seconds. Here, they are computed for the times of a
//! query.

use std::fmt::Debug;
use std::sync::Arc;

use clew_rollup::{Figures, Series};

use crate::grid::Grid;
use crate::labels::{Labels, NAME};
use crate::plan::{MINUTE, Selection, Window};
use crate::reading::Selected;
use crate::row::Row;

/// Decides which requests count, and which of them are good.
pub trait Indicator: Send + Sync + Debug {
    /// Whether requests in a series of a rollup may count.
    fn concerns(&self, series: &Series) -> bool;

    /// The number of good requests and of all requests in the figures of a series.
    fn count(&self, series: &Series, figures: &Figures) -> (u64, u64);
}

#[derive(Debug, Clone)]
pub struct Objective {
    pub service: String,
    pub name: String,
    /// The promised share of good requests.
    pub target: f64,
    /// The window of the SLO, in minutes.
    pub minutes: u32,
    pub source: Source,
}

/// Where the requests of an SLO come from.
#[derive(Debug, Clone)]
pub enum Source {
    Rollups(Arc<dyn Indicator>),
    /// The caller [adds](crate::Reading::add_recorded) them under this key.
    Record(u64),
}

/// The value of a series.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Measure {
    /// The share of bad requests.
    ErrorRatio,
    /// How many times too fast the error budget is being spent.
    BurnRate,
    /// The share of the error budget that is left.
    BudgetLeft,
}

/// A series that depends on requests.
struct Ratio {
    name: &'static str,
    /// The value of `sloth_window`, and the minutes. If not set, it is the window of the SLO.
    window: Option<(&'static str, u32)>,
    measure: Measure,
}

const fn ratio(name: &'static str, window: Option<(&'static str, u32)>, measure: Measure) -> Ratio {
    Ratio { name, window, measure }
}

const RATIOS: [Ratio; 11] = [
    ratio("slo:sli_error:ratio_rate5m", Some(("5m", 5)), Measure::ErrorRatio),
    ratio("slo:sli_error:ratio_rate30m", Some(("30m", 30)), Measure::ErrorRatio),
    ratio("slo:sli_error:ratio_rate1h", Some(("1h", 60)), Measure::ErrorRatio),
    ratio("slo:sli_error:ratio_rate2h", Some(("2h", 120)), Measure::ErrorRatio),
    ratio("slo:sli_error:ratio_rate6h", Some(("6h", 360)), Measure::ErrorRatio),
    ratio("slo:sli_error:ratio_rate1d", Some(("1d", 1_440)), Measure::ErrorRatio),
    ratio("slo:sli_error:ratio_rate3d", Some(("3d", 4_320)), Measure::ErrorRatio),
    ratio("slo:sli_error:ratio_rate30d", Some(("30d", 43_200)), Measure::ErrorRatio),
    ratio("slo:current_burn_rate:ratio", Some(("", 5)), Measure::BurnRate),
    ratio("slo:period_burn_rate:ratio", None, Measure::BurnRate),
    ratio("slo:period_error_budget_remaining:ratio", None, Measure::BudgetLeft),
];

impl Objective {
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

    /// The series that do not depend on requests.
    fn constants(&self) -> [(Labels, f64); 4] {
        let objective = format!("{:.10}", self.target * 100.0);
        let objective = objective.trim_end_matches('0').trim_end_matches('.');
        let about =
            [("sloth_mode", "clew"), ("sloth_objective", objective), ("sloth_spec", "clew")];
        [
            (self.labels("slo:objective:ratio", &[]), self.target),
            (self.labels("slo:error_budget:ratio", &[]), 1.0 - self.target),
            (self.labels("slo:time_period:days", &[]), f64::from(self.minutes) / 1_440.0),
            (self.labels("sloth_slo_info", &about), 1.0),
        ]
    }

    /// The series that depend on requests, with their windows.
    fn ratios(&self) -> impl Iterator<Item = (Labels, u32, Measure)> {
        RATIOS.iter().map(|Ratio { name, window, measure }| match window {
            Some((label, minutes)) => {
                (self.labels(name, &[("sloth_window", label)]), *minutes, *measure)
            }
            None => (self.labels(name, &[]), self.minutes, *measure),
        })
    }

    /// The labels of all series.
    pub(crate) fn series(&self) -> impl Iterator<Item = Labels> {
        let constants = self.constants().into_iter().map(|(labels, _)| labels);
        constants.chain(self.ratios().map(|(labels, _, _)| labels))
    }

    fn value(&self, measure: Measure, good: f64, total: f64) -> f64 {
        let ratio = (1.0 - good / total).clamp(0.0, 1.0);
        let burn_rate = ratio / (1.0 - self.target);
        match measure {
            Measure::ErrorRatio => ratio,
            Measure::BurnRate => burn_rate,
            Measure::BudgetLeft => 1.0 - burn_rate,
        }
    }
}

/// An SLO with series that a query reads.
#[derive(Debug)]
pub(crate) struct Watched {
    pub(crate) objective: Objective,
    pub(crate) counted: Vec<Counted>,
    constants: Vec<(usize, Row)>,
}

/// Good requests and all requests in a window before each time of a selection.
#[derive(Debug)]
pub(crate) struct Counted {
    selection: usize,
    grid: Grid,
    window: Window,
    pub(crate) selected: Selected,
    series: Vec<(Labels, Measure)>,
}

impl Watched {
    /// The series of an SLO that `selections` read, or `None` if they do not read any.
    pub(crate) fn new(objective: Objective, selections: &[Selection]) -> Option<Watched> {
        let (mut counted, mut constants) = (Vec::<Counted>::new(), Vec::new());
        let gauges = selections.iter().enumerate().filter(|(_, one)| one.window == Window::Total);
        for (at, Selection { selector, grid, .. }) in gauges {
            for (labels, value) in objective.constants() {
                if selector.matches(&labels) {
                    constants.push((at, Row { labels, values: vec![Some(value); grid.count()] }));
                }
            }
            for (labels, minutes, measure) in objective.ratios() {
                if !selector.matches(&labels) {
                    continue;
                }
                let window = Window::Rise(i64::from(minutes) * MINUTE);
                let is_same =
                    |known: &&mut Counted| known.selection == at && known.window == window;
                match counted.iter_mut().find(is_same) {
                    Some(known) => known.series.push((labels, measure)),
                    None => {
                        let selected = Selected::pair(grid, window);
                        let series = vec![(labels, measure)];
                        counted.push(Counted {
                            selection: at,
                            grid: *grid,
                            window,
                            selected,
                            series,
                        });
                    }
                }
            }
        }
        let is_meant = !counted.is_empty() || !constants.is_empty();
        is_meant.then_some(Watched { objective, counted, constants })
    }

    /// How to count it in rollups, if they can answer it.
    pub(crate) fn indicator(&self) -> Option<&dyn Indicator> {
        match &self.objective.source {
            Source::Rollups(indicator) => Some(&**indicator),
            Source::Record(_) => None,
        }
    }

    /// Whether it needs the requests in this record.
    pub(crate) fn reads_record(&self, key: u64) -> bool {
        !self.counted.is_empty()
            && matches!(self.objective.source, Source::Record(own) if own == key)
    }

    /// Adds good requests and all requests between two times.
    pub(crate) fn add(&mut self, (good, total): (u64, u64), start: i64, end: i64) {
        if total > 0 {
            let pair = (good as f64, total as f64);
            self.counted.iter_mut().for_each(|one| one.selected.add_pair(pair, start, end));
        }
    }

    /// Its series, each with the index of the selection that reads it.
    pub(crate) fn finish(self) -> Vec<(usize, Row)> {
        let Watched { objective, counted, constants: mut rows } = self;
        for Counted { selection, grid, window, selected, series } in counted {
            let [good, total] = selected.pair_of_values(&grid, window);
            for (labels, measure) in series {
                let value = |(good, total): (&Option<f64>, &Option<f64>)| {
                    let total = total.filter(|total| *total > 0.0)?;
                    Some(objective.value(measure, good.unwrap_or(0.0), total))
                };
                let row = Row { labels, values: good.iter().zip(&total).map(value).collect() };
                if row.is_there() {
                    rows.push((selection, row));
                }
            }
        }
        rows
    }
}

#[cfg(test)]
mod tests {
    use clew_rollup::{Rollup, Service};

    use super::*;
    use crate::{Limits, Plan, Reading, Value};

    /// Counts all spans. Those without an error are good.
    #[derive(Debug)]
    struct Spans;

    impl Indicator for Spans {
        fn concerns(&self, series: &Series) -> bool {
            matches!(series, Series::Operation { .. })
        }

        fn count(&self, _: &Series, figures: &Figures) -> (u64, u64) {
            (figures.count - figures.errors, figures.count)
        }
    }

    /// The values of a query after ten minutes with 90 good and 10 bad requests each.
    fn values(query: &str) -> Vec<(String, f64)> {
        let mut rollup = Rollup::default();
        let service = Service { name: "shop".into(), namespace: "".into() };
        let series = Series::Operation { service, name: "x".into(), kind: 2, status: 0 };
        for minute in 1_000..1_010 {
            let figures = rollup.figures(minute, &series);
            (0..100).for_each(|at| figures.count(1_000, at < 10, 0));
        }
        let now = 1_010 * MINUTE;
        let objective = Objective {
            service: "shop".to_owned(),
            name: "orders".to_owned(),
            target: 0.8,
            minutes: 1_440,
            source: Source::Rollups(Arc::new(Spans)),
        };
        let limits = Limits { series_max: 100, values_max: 1_000 };
        let plan = Plan::new(query, Grid::instant(now)).unwrap();
        let mut reading = Reading::new(plan, now, limits).with_objectives([objective]).unwrap();
        let is_read = |minute| reading.wanted().iter().any(|part| part.minutes.contains(&minute));
        assert!(!query.contains("\"shop\"") || is_read(1_009));
        reading.add(&rollup, 1).unwrap();
        let Value::Vector(rows) = reading.finish().unwrap() else { panic!("no vector") };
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
}
