//! Divides the time and the failures that requests have gained among the sites where they arose.
//!
//! A request spends all its time in visits and on the way between them, and each failure begins in
//! one of these. Sums do not show what ran at the same time, so two bounds stand in for the critical
//! path: a site adds no more than the whole calls around it, and all sites no more than the requests.

mod impact;

use std::collections::BTreeMap;

pub(crate) use self::impact::user_impact;
use crate::diagnosis::Symptom;
use crate::stats::{FaultPeriod, length, ratio};
use crate::table::{DiagnosisTable, FaultSite, SeriesTotals, StepStats, added_ms};
use crate::thresholds::{BRIEF_STEPS, CLEAR_SCORE};

/// The whole lacks a time if it has gained less than this share of it.
const LACKING_SHARE_MAX: f64 = 0.25;

/// Requests whose change is accounted for.
#[derive(Debug, Clone)]
pub(crate) struct AccountedRequests<'a> {
    pub(crate) cells: &'a [StepStats<'a>],
    /// Their class, if they are of one and visits are known by theirs.
    pub(crate) class: Option<u32>,
    /// The services in which they enter.
    pub(crate) entries: Vec<usize>,
}

impl<'a> AccountedRequests<'a> {
    /// All that the query is about in an environment.
    pub(crate) fn in_environment(table: &'a DiagnosisTable<'a>, environment: &str) -> Option<Self> {
        let cells = &table.environments.get(environment)?.cells;
        let entries = (0..table.services.len())
            .filter(|at| table.is_entry(*at) && *table.identity(*at).environment == *environment);
        Some(AccountedRequests { cells, class: None, entries: entries.collect() })
    }

    /// Each endpoint that the query is about or, if it names a service, the calls to that.
    pub(crate) fn by_endpoint(table: &'a DiagnosisTable<'a>) -> Vec<Self> {
        if table.query.service.is_some() {
            let environments = table.environments.keys();
            return environments.filter_map(|name| Self::in_environment(table, name)).collect();
        }
        let endpoints = table.classes.iter().filter(|class| table.is_entry(class.service));
        let requests = endpoints.filter_map(|endpoint| {
            let class = endpoint.requests.first()?.class;
            Some(AccountedRequests {
                cells: &endpoint.requests,
                class,
                entries: vec![endpoint.service],
            })
        });
        requests.collect()
    }
}

/// Where the added time or failures of some requests are.
#[derive(Debug, Clone, Default)]
pub(crate) struct ChangeLedger {
    /// Each site with its share of the change, the largest first. The rest cannot be placed.
    pub(crate) sites: Vec<(FaultSite, f64)>,
}

impl ChangeLedger {
    pub(crate) fn new(
        table: &DiagnosisTable<'_>,
        requests: &AccountedRequests<'_>,
        symptom: Symptom,
        period: &FaultPeriod,
    ) -> ChangeLedger {
        let amount = |of: SeriesTotals| match symptom {
            Symptom::Errors => of.unsuccessful().errors,
            _ => of.ms,
        };
        // What is more than before, for the same number of `base`.
        let added = |[before, now]: [SeriesTotals; 2], base: [SeriesTotals; 2]| {
            amount(now) - ratio(base[1].count, base[0].count) * amount(before)
        };
        let totals = period.totals(requests.cells);
        let whole = added(totals, totals);
        if whole <= 0.0 {
            return ChangeLedger::default();
        }
        let added_at = |site: FaultSite| {
            let mut classes = BTreeMap::<_, Vec<_>>::new();
            let is_wanted =
                |cell: &&StepStats<'_>| requests.class.is_none_or(|of| cell.class == Some(of));
            for cell in table.cells(site).filter(is_wanted) {
                classes.entry(cell.class).or_default().push(cell);
            }
            let amounts =
                classes.into_iter().map(|(class, cells)| match (class, period.totals(cells)) {
                    (Some(_), own) => added(own, table.class_requests(site.service, class, period)),
                    // Other requests share these samples, so their number says nothing.
                    (None, own) => added(own, own),
                });
            amounts.sum::<f64>()
        };
        let awaited = table.awaited(requests.entries.iter().copied());
        let sites = table.selected_sites().filter(|site| awaited.contains(&site.observer()));
        let mut sites = Vec::from_iter(sites.map(|site| (site, added_at(site))));
        // Concurrent calls and handled failures add up to more than the requests have gained.
        let whole = whole.max(sites.iter().map(|(_, added)| added).sum());
        sites.retain(|(_, added)| *added > 0.0);
        sites.iter_mut().for_each(|(_, added)| *added = (*added / whole).min(1.0));
        sites.sort_by(|a, b| b.1.total_cmp(&a.1));
        ChangeLedger { sites }
    }

    /// The share of each service together with the way to it, the largest first.
    pub(crate) fn by_service(&self) -> Vec<(usize, f64)> {
        let mut services = BTreeMap::<usize, f64>::new();
        self.sites
            .iter()
            .for_each(|(site, share)| *services.entry(site.service).or_default() += share);
        let mut services = Vec::from_iter(services);
        services.sort_by(|a, b| b.1.total_cmp(&a.1));
        services
    }
}

/// Whether some whole calls or requests clearly did not gain a time that a part of them did.
pub(crate) fn lacks_time(by_step: &[SeriesTotals], period: &FaultPeriod, part_ms: f64) -> bool {
    let [before, now] = period.sum_steps(by_step);
    let steps = Vec::from_iter(period.baseline().map(|at| by_step[at]).filter(|of| of.count > 0.0));
    if steps.len() <= BRIEF_STEPS {
        return false;
    }
    let squares = steps.iter().map(|of| of.count * (of.mean_ms() - before.mean_ms()).powi(2));
    let variance = squares.sum::<f64>() / (length(&steps) - 1.0)
        * now.count
        * (1.0 + now.count / before.count);
    let grown = added_ms([before, now]);
    grown < LACKING_SHARE_MAX * part_ms && (part_ms - grown).powi(2) > 2.0 * CLEAR_SCORE * variance
}
