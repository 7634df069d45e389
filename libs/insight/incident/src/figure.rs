//! The one figure in which a fault shows. It needs no histograms, so it is cheap to read for earlier days.

use std::ops::Range;
use std::sync::Arc;

use clew_diagnose::{Cause, CauseKind, CauseUnit, TimeSegment, is_background};
use clew_rollup::SeriesFamily::{Calls, Gaps, OwnTimes};
use clew_rollup::{
    CallSide, FamilySet, Minute, Rollup, RollupSelection, RollupSeries, SeriesStats,
    ServiceIdentity, ServiceScope, ServiceSet,
};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum FigureKind {
    /// Per minute, of users' requests.
    Visits,
    /// The same with health checks and polling, for what has no users.
    AllVisits,
    OwnTime,
    CallTime,
    Failures,
    /// Only the counting rules V4 have these, so every node that meets one can read it.
    Rejections,
    /// Per visit of the caller.
    Calls,
    Lag,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FaultFigure {
    pub(crate) kind: FigureKind,
    pub(crate) environment: String,
    /// Empty for the visits to a whole environment.
    pub(crate) service: String,
    pub(crate) namespace: String,
    pub(crate) caller: String,
}

/// The value of a figure in some minutes, as a fraction.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct FigureStep {
    pub(crate) minutes: Range<Minute>,
    pub(crate) amount: f64,
    /// Visits, calls or minutes.
    pub(crate) count: f64,
}

impl FigureStep {
    pub(crate) fn value(&self) -> Option<f64> {
        (self.count > 0.0).then(|| self.amount / self.count)
    }
}

/// The value in the steps that begin with a wanted minute.
pub(crate) fn mean_of(steps: &[FigureStep], is_wanted: impl Fn(Minute) -> bool) -> Option<f64> {
    let wanted = steps.iter().filter(|step| is_wanted(step.minutes.start));
    let (amount, count) = wanted.fold((0.0, 0.0), |sum, of| (sum.0 + of.amount, sum.1 + of.count));
    (count > 0.0).then(|| amount / count)
}

/// What a series adds to a figure.
#[derive(Clone, Copy)]
enum SeriesRole {
    Amount,
    Count,
    Both,
}

impl FaultFigure {
    pub(crate) fn of(cause: &Cause) -> FaultFigure {
        let kind = match (cause.kind, cause.unit) {
            (_, CauseUnit::PerMinute) => FigureKind::Visits,
            (CauseKind::Error, _) if cause.is_rejection => FigureKind::Rejections,
            (CauseKind::Error, _) => FigureKind::Failures,
            (CauseKind::Queue, _) => FigureKind::Lag,
            (CauseKind::MoreCalls, _) => FigureKind::Calls,
            (CauseKind::Call, _) => FigureKind::CallTime,
            _ => FigureKind::OwnTime,
        };
        let figure = FaultFigure::visits(&cause.environment, &cause.service, &cause.namespace);
        match kind {
            FigureKind::Visits => figure,
            _ => FaultFigure { kind, caller: cause.caller.to_string(), ..figure },
        }
    }

    pub(crate) fn visits(environment: &str, service: &str, namespace: &str) -> FaultFigure {
        let [environment, service, namespace] =
            [environment, service, namespace].map(str::to_owned);
        FaultFigure {
            kind: FigureKind::Visits,
            environment,
            service,
            namespace,
            caller: String::new(),
        }
    }

    pub(crate) const fn is_traffic(&self) -> bool {
        matches!(self.kind, FigureKind::Visits | FigureKind::AllVisits)
    }

    /// Whether it is a share of failed or rejected visits or calls.
    pub(crate) const fn is_rate(&self) -> bool {
        matches!(self.kind, FigureKind::Failures | FigureKind::Rejections)
    }

    /// The sums that it is computed from.
    pub(crate) fn selection(&self, TimeSegment { minutes, step }: TimeSegment) -> RollupSelection {
        let named = |names: &[&String]| {
            let names = names.iter().filter(|name| !name.is_empty());
            let names = Vec::from_iter(names.map(|name| Arc::from(name.as_str())));
            if names.is_empty() { ServiceSet::All } else { ServiceSet::Named(names) }
        };
        let ends = named(&[&self.service, &self.caller]);
        let (families, services, servers): (&[_], _, _) = match self.kind {
            FigureKind::Lag => (&[Calls], ServiceSet::All, named(&[&self.service])),
            FigureKind::Failures
            | FigureKind::Rejections
            | FigureKind::CallTime
            | FigureKind::Calls => (&[OwnTimes, Gaps], ends, ServiceSet::All),
            _ => (&[OwnTimes], ends, ServiceSet::All),
        };
        let selection = RollupSelection {
            minutes,
            step,
            families: FamilySet::from_slice(families),
            histograms: FamilySet::NONE,
            services,
            servers,
            names: false,
            ..RollupSelection::ALL
        };
        let environment = Some(self.environment.as_str().into());
        selection.in_scope(&ServiceScope { environment, namespace: None })
    }

    fn role_of(&self, series: &RollupSeries) -> Option<SeriesRole> {
        let is_here = |of: &ServiceIdentity| *of.environment == *self.environment;
        let is_own = |of: &ServiceIdentity| {
            is_here(of) && *of.name == *self.service && *of.namespace == *self.namespace
        };
        let is_caller = |of: &ServiceIdentity| is_here(of) && *of.name == *self.caller;
        let has_caller = !self.caller.is_empty();
        let (is_wanted, role) = match (self.kind, series) {
            (
                FigureKind::Visits | FigureKind::AllVisits,
                RollupSeries::Own { class, service, .. },
            ) => {
                let counts = self.kind == FigureKind::AllVisits || !is_background(class);
                let is_inside = is_own(service) || self.service.is_empty() && is_here(service);
                (counts && is_inside, SeriesRole::Amount)
            }
            (FigureKind::OwnTime, RollupSeries::Own { service, .. }) => {
                (is_own(service), SeriesRole::Both)
            }
            (FigureKind::Failures | FigureKind::Rejections, RollupSeries::Own { service, .. }) => {
                (!has_caller && is_own(service), SeriesRole::Both)
            }
            (
                FigureKind::Failures | FigureKind::Rejections,
                RollupSeries::Gap { client, server, .. },
            ) if !has_caller => (is_own(client) && server.name.is_empty(), SeriesRole::Amount),
            (FigureKind::CallTime, RollupSeries::Gap { client, .. }) if !has_caller => {
                (is_own(client), SeriesRole::Both)
            }
            (
                FigureKind::Failures | FigureKind::Rejections | FigureKind::CallTime,
                RollupSeries::Gap { client, server, .. },
            ) => (is_caller(client) && is_own(server), SeriesRole::Both),
            (FigureKind::Calls, RollupSeries::Gap { client, server, .. }) => {
                (is_caller(client) && is_own(server), SeriesRole::Amount)
            }
            (FigureKind::Calls, RollupSeries::Own { service, .. }) => {
                (is_caller(service), SeriesRole::Count)
            }
            (FigureKind::Lag, RollupSeries::Call { server, side: CallSide::Queue, .. }) => {
                (is_own(server), SeriesRole::Both)
            }
            _ => return None,
        };
        is_wanted.then_some(role)
    }

    fn amount_of(&self, series: &RollupSeries, stats: &SeriesStats) -> f64 {
        match self.kind {
            FigureKind::Visits | FigureKind::AllVisits | FigureKind::Calls => stats.count as f64,
            FigureKind::OwnTime | FigureKind::CallTime | FigureKind::Lag => stats.nanos as f64,
            FigureKind::Failures => series.failures(stats) as f64,
            FigureKind::Rejections => stats.rejected as f64,
        }
    }

    /// Its value in every step of a segment, also in those without spans.
    pub(crate) fn steps(&self, sums: &Rollup, segment: &TimeSegment) -> Vec<FigureStep> {
        let TimeSegment { minutes: Range { start, end }, step } = *segment;
        let first = start - start % step;
        let mut steps = Vec::from_iter((first..end).step_by(step as usize).map(|minute| {
            let minutes = segment.step_at(minute);
            let count = if self.is_traffic() { minutes.len() as f64 } else { 0.0 };
            FigureStep { minutes, amount: 0.0, count }
        }));
        let roles = Vec::from_iter(sums.series().iter().map(|series| {
            // A silence is judged by the spans that arrive, whatever they stand for.
            let weight = series.weight().filter(|_| !self.service.is_empty()).unwrap_or(1.0);
            Some((series, self.role_of(series)?, weight))
        }));
        for (minute, cells) in sums.indexed().filter(|(minute, _)| (first..end).contains(minute)) {
            let sum = &mut steps[((minute - first) / step) as usize];
            for ((series, role, weight), stats) in
                cells.filter_map(|(at, of)| Some((roles[at]?, of)))
            {
                if matches!(role, SeriesRole::Amount | SeriesRole::Both) {
                    sum.amount += weight * self.amount_of(series, stats);
                }
                if matches!(role, SeriesRole::Count | SeriesRole::Both) {
                    sum.count += weight * stats.count as f64;
                }
            }
        }
        steps
    }
}
