//! The changes that recur, and open no incident. They are stored so that people can see why, and so that
//! the next watcher knows which of them are going on.

use std::collections::BTreeSet;
use std::ops::Range;

use clew_api::incidents::{RoutinePeriod, RoutineReport};
use clew_diagnose::encode::time;
use clew_diagnose::{Cause, Symptom};
use clew_model::time::DAY_MINUTES;
use clew_rollup::Minute;
use serde::{Deserialize, Serialize};

use crate::figure::FaultFigure;
use crate::history::{FigureChange, HistoryVerdict};

const ROUTINES_MAX: usize = 100;

/// A routine that has not been seen for this long is forgotten.
const RETENTION_MINUTES: u32 = 15 * DAY_MINUTES;

/// The latest occurrence of each routine of a tenant.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct RoutineLog {
    pub(crate) routines: Vec<RoutineChange>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct RoutineChange {
    pub(crate) change: FigureChange,
    pub(crate) symptom: Symptom,
    pub(crate) baseline: Range<Minute>,
    /// While it goes on, the minute at which it is judged again. Afterwards, its end.
    pub(crate) until: Minute,
    pub(crate) is_ongoing: bool,
    /// With the number of precedents. `None` for a pause of which history knows too little.
    pub(crate) period: Option<(RoutinePeriod, usize)>,
    pub(crate) headline: String,
    /// The names that the headline may have.
    pub(crate) names: BTreeSet<String>,
}

impl RoutineChange {
    pub(crate) const fn set_verdict(&mut self, verdict: HistoryVerdict, until: Minute) {
        self.until = until;
        if let HistoryVerdict::Routine(period, count) = verdict {
            self.period = Some((period, count));
        }
    }

    pub(crate) const fn finish(&mut self, end: Minute) {
        (self.until, self.is_ongoing) = (end, false);
    }

    fn is_about(&self, figure: &FaultFigure, symptom: Symptom) -> bool {
        let own = &self.change.figure;
        (&own.environment, &own.service, &own.namespace, self.symptom)
            == (&figure.environment, &figure.service, &figure.namespace, symptom)
    }

    fn reason(&self) -> String {
        let Some((period, count)) = self.period else {
            return "earlier days do not show that there should be traffic at this time".to_owned();
        };
        let latest = match period {
            RoutinePeriod::Hour => "an hour earlier",
            RoutinePeriod::Day => "at about this time the day before",
            RoutinePeriod::Week => "at about this time a week earlier",
        };
        match count {
            ..=1 => format!("the same happened {latest}"),
            _ => format!("the same happened {count} times before, such as {latest}"),
        }
    }

    fn to_report(&self) -> RoutineReport {
        let FaultFigure { environment, service, namespace, .. } = self.change.figure.clone();
        RoutineReport {
            tenant: None,
            service,
            namespace,
            environment,
            symptom: self.symptom,
            headline: self.headline.clone(),
            period: self.period.map(|(period, _)| period),
            reason: self.reason(),
            onset: time(self.change.onset),
            ongoing: self.is_ongoing,
        }
    }
}

impl RoutineLog {
    /// When one of them has to be judged again, even if no spans arrive.
    pub fn next_due(&self) -> Option<Minute> {
        self.routines.iter().filter(|routine| routine.is_ongoing).map(|of| of.until).min()
    }

    /// The latest first.
    pub fn reports(&self) -> Vec<RoutineReport> {
        let mut routines = Vec::from_iter(&self.routines);
        routines.sort_by_key(|routine| std::cmp::Reverse(routine.change.onset));
        routines.into_iter().map(RoutineChange::to_report).collect()
    }

    /// All names from spans that it has, so that a deletion of one can find it.
    pub fn names(&self) -> BTreeSet<&String> {
        let names = self.routines.iter().flat_map(|routine| {
            let FaultFigure { environment, service, namespace, caller, .. } =
                &routine.change.figure;
            [environment, service, namespace, caller].into_iter().chain(&routine.names)
        });
        names.filter(|name| !name.is_empty()).collect()
    }

    /// Whether the cause of a diagnosis lies within the latest time of a routine.
    pub(crate) fn includes(&self, cause: &Cause) -> bool {
        self.find(&FaultFigure::of(cause), cause.about()).is_some_and(|routine| {
            routine.change.onset < cause.minutes.end
                && (routine.is_ongoing || cause.minutes.start < routine.until)
        })
    }

    pub(crate) fn find(&self, figure: &FaultFigure, symptom: Symptom) -> Option<&RoutineChange> {
        self.routines.iter().find(|routine| routine.is_about(figure, symptom))
    }

    /// Forgets a routine that has turned into a fault.
    pub(crate) fn remove_ongoing(&mut self, figure: &FaultFigure, symptom: Symptom) {
        self.routines.retain(|routine| !(routine.is_ongoing && routine.is_about(figure, symptom)));
    }

    pub(crate) fn insert(&mut self, routine: RoutineChange) {
        self.routines.retain(|known| {
            !known.is_about(&routine.change.figure, routine.symptom)
                && known.until + RETENTION_MINUTES > routine.until
        });
        self.routines.push(routine);
        if self.routines.len() > ROUTINES_MAX {
            self.forget_oldest();
        }
    }

    /// Those that go on are kept longest. Returns `false` if there is none.
    pub(crate) fn forget_oldest(&mut self) -> bool {
        let all = self.routines.iter().enumerate();
        let oldest = all.min_by_key(|(_, of)| (of.is_ongoing, of.change.onset)).map(|(at, _)| at);
        oldest.map(|at| self.routines.remove(at)).is_some()
    }
}
