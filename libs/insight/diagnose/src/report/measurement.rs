//! Measures the figure of a cause. A detector compares only the samples that it finds affected, but a
//! sentence must hold for all spans that it names. So the spans are chosen first, by names that a query
//! can select, and the figure is then taken from all of them.

use std::sync::Arc;

use crate::detect::CauseCandidate;
use crate::diagnosis::{CauseKind, EndpointName};
use crate::stats::{largest, ratio};
use crate::table::{DiagnosisTable, FaultSite, StepStats};
use crate::thresholds::{DILUTION_MIN, NARROW_FIGURE_SHARE};

/// A figure with the spans that it is about. See the fields of [`Cause`](crate::Cause).
pub(super) struct Measurement {
    pub(super) each: (f64, f64),
    pub(super) endpoint: Option<EndpointName>,
    pub(super) is_diluted: bool,
}

/// A mean before and during a fault, and the number of samples during it.
#[derive(Clone, Copy)]
struct MeanChange {
    before: f64,
    now: f64,
    count: f64,
}

impl MeanChange {
    fn rise(self) -> f64 {
        self.now - self.before
    }

    fn added(self) -> f64 {
        self.rise().max(0.0) * self.count
    }
}

type CellFilter<'a> = &'a dyn Fn(&&StepStats<'_>) -> bool;

pub(super) fn measure(table: &DiagnosisTable<'_>, cause: &CauseCandidate) -> Measurement {
    let CauseCandidate { site, ref period, .. } = *cause;
    let mean_ms = |cells: Vec<&StepStats<'_>>| {
        let [before, now] = period.totals(cells);
        let change = MeanChange { before: before.mean_ms(), now: now.mean_ms(), count: now.count };
        (before.count > 0.0).then_some(change)
    };
    let of_operation = table.sites.get(&site).and_then(|of| of.get(&cause.operation));
    let figure = |is_wanted: CellFilter<'_>| match cause.kind {
        CauseKind::OwnTime | CauseKind::Call => {
            mean_ms(of_operation?.iter().filter(is_wanted).collect())
        }
        CauseKind::MoreCalls => {
            let [calls, visits] = [site, FaultSite::visits(site.observer())]
                .map(|of| period.totals(table.cells(of).filter(is_wanted)));
            let [before, now] = [0, 1].map(|side| ratio(calls[side].count, visits[side].count));
            (visits[0].count > 0.0).then_some(MeanChange { before, now, count: visits[1].count })
        }
        _ => None,
    };
    let Some(whole) = figure(&|_| true) else {
        return Measurement { each: cause.each, endpoint: None, is_diluted: false };
    };
    let classes = table.cells_by_class(site).into_keys().flatten();
    let by_class = Vec::from_iter(classes.filter_map(|class| {
        Some((&table.classes[class as usize], figure(&|cell| cell.class == Some(class))?))
    }));
    let added: f64 = by_class.iter().map(|(_, change)| change.added()).sum();
    let narrow = largest(by_class, |(_, change)| change.added()).filter(|(endpoint, change)| {
        let has_most = change.added() >= NARROW_FIGURE_SHARE * added;
        let is_lost_in_whole = whole.now < DILUTION_MIN * whole.before;
        !endpoint.operation.is_empty()
            && change.rise() > DILUTION_MIN * whole.rise().max(0.0)
            && (has_most || is_lost_in_whole)
    });
    let endpoint = narrow.map(|(endpoint, _)| EndpointName {
        service: Arc::clone(&table.identity(endpoint.service).name),
        operation: Arc::clone(&endpoint.operation),
    });
    let chosen = narrow.map_or(whole, |(_, change)| change);
    let is_named = |cell: &&StepStats<'_>| {
        narrow.is_none_or(|(endpoint, _)| {
            cell.class.is_some_and(|class| std::ptr::eq(&table.classes[class as usize], endpoint))
        })
    };
    let of_site = mean_ms(table.cells(site).filter(is_named).collect());
    let is_diluted = cause.is_slowdown()
        && of_site.is_some_and(|of_site| chosen.rise() > DILUTION_MIN * of_site.rise());
    Measurement { each: (chosen.before, chosen.now), endpoint, is_diluted }
}
