//! The pipeline for a watcher, which runs it every minute and needs only the causes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_rollup::{ConnectionType, Minute, Rollup, RollupSeries, ServiceSet, service_hash};

use crate::attribute::attribute;
use crate::detect::backlog::find_queue_edges;
use crate::detect::detect;
use crate::diagnosis::Cause;
use crate::input::{DiagnosisInput, DiagnosisQuery, QueueEdge, SegmentRollup};
use crate::rank::rank_all;
use crate::report::describe;
use crate::stats::{ratio, to_f64};
use crate::table::requests::is_background;
use crate::table::{BadOutcome, DiagnosisTable, FaultSite, SeriesTotals};
use crate::thresholds::{JITTER_MS, TRACES_MIN};

/// A site is searched at once if its mean has grown by this factor.
const MEAN_GROWTH_MIN: f64 = 1.25;

/// The same for its traffic, its failures and its rejections.
const COUNT_GROWTH_MIN: f64 = 1.5;

/// Up to this many sites, all are searched every minute.
const SMALL_SYSTEM_SITES: usize = 1_000;

/// Otherwise, those whose [`LATEST_STEPS`] look as usual are searched once in this many minutes.
const TURNS: u32 = 5;
const LATEST_STEPS: usize = 3;

/// Finds the causes in some services, and in the calls to and from them: all, because the most urgent
/// may be known or muted. A caller that comes back every minute passes its `turn`, which leaves most
/// unchanged sites of a large system for later.
pub fn screen(
    input: &DiagnosisInput,
    query: &DiagnosisQuery,
    services: &ServiceSet,
    turn: Option<Minute>,
) -> Vec<Cause> {
    let table = &DiagnosisTable::new(input, query);
    let name = |service: usize| &table.identity(service).name;
    let examined = match services {
        ServiceSet::Named(_) => {
            let called = table.sites.keys().filter(|site| services.contains(name(site.service)));
            let callers = called.map(|site| Arc::clone(name(site.observer())));
            services.clone().union(ServiceSet::Named(callers.collect()))
        }
        _ => ServiceSet::All,
    };
    let turn = turn.filter(|_| table.sites.len() > SMALL_SYSTEM_SITES);
    let is_examined = |site: FaultSite| {
        let is_due = |turn| service_hash(name(site.service)) % TURNS == turn % TURNS;
        table.is_observed_by(site, &examined)
            && (turn.is_none_or(is_due) || has_changed(table, site))
    };
    // Trouble in staging must not crowd out production.
    let mut environments = BTreeMap::<_, Vec<_>>::new();
    for candidate in detect(table, input, is_examined) {
        let site = candidate.site;
        if services.contains(name(site.service)) || services.contains(name(site.observer())) {
            environments
                .entry(&table.identity(site.service).environment)
                .or_default()
                .push(candidate);
        }
    }
    let mut causes = Vec::new();
    for candidates in environments.into_values() {
        let ranked = rank_all(table, attribute(table, candidates));
        causes.extend(ranked.iter().map(|cause| describe(table, input, cause, &ranked)));
    }
    causes
}

/// The queues of some services that [`screen`] only judges if its input has a sample of their lags.
pub fn find_linked_queues(
    totals: &[SegmentRollup],
    query: &DiagnosisQuery,
    services: &ServiceSet,
) -> Vec<QueueEdge> {
    let mut consumers = BTreeSet::new();
    for series in totals.iter().flat_map(|part| part.rollup.series()) {
        if let RollupSeries::Call { server, connection: ConnectionType::Messaging, .. } = series {
            consumers.extend(services.contains(&server.name).then_some(server));
        }
    }
    if consumers.is_empty() {
        return Vec::new();
    }
    // A table of the consumers alone takes a fraction of the time.
    let of_consumers = |SegmentRollup { segment, rollup }: &SegmentRollup| {
        let is_wanted = |series: &RollupSeries| match series {
            RollupSeries::Call { server, .. } => consumers.contains(server),
            RollupSeries::Own { service, .. } => consumers.contains(service),
            _ => false,
        };
        SegmentRollup {
            segment: segment.clone(),
            rollup: rollup.subset(&(0..Minute::MAX), is_wanted),
        }
    };
    let (totals, now) = (totals.iter().map(of_consumers).collect(), Some(query.window.end));
    let input = DiagnosisInput { totals, now, ..DiagnosisInput::default() };
    find_queue_edges(&DiagnosisTable::new(&input, query), 0)
}

/// Minutes without visits are left out.
pub type VisitsByMinute = BTreeMap<Minute, f64>;

/// The visits to the services of each environment. Health checks and polling go on without users, so
/// they only count where there is nothing else.
pub fn count_visits(sums: &Rollup) -> BTreeMap<Arc<str>, VisitsByMinute> {
    let mut by_environment = BTreeMap::<_, [VisitsByMinute; 2]>::new();
    for (minute, cells) in sums.minutes() {
        for (series, stats) in cells {
            if let RollupSeries::Own { class, service, .. } = series {
                let kinds = by_environment.entry(&service.environment).or_default();
                *kinds[usize::from(is_background(class))].entry(minute).or_default() +=
                    to_f64(stats.count);
            }
        }
    }
    let choose = |(environment, [users, background]): (&Arc<str>, [VisitsByMinute; 2])| {
        (Arc::clone(environment), if users.is_empty() { background } else { users })
    };
    by_environment.into_iter().map(choose).collect()
}

/// Whether the latest steps have a higher mean, more failures, more rejections or more traffic. This needs no
/// histograms, which are most of the work.
fn has_changed(table: &DiagnosisTable<'_>, site: FaultSite) -> bool {
    let first = table.timeline.len().saturating_sub(LATEST_STEPS);
    let mut totals = [SeriesTotals::default(); 2];
    table.cells(site).for_each(|cell| totals[usize::from(cell.step >= first)].add(cell));
    let [before, now] = totals;
    let usual_count = before.count * ratio(LATEST_STEPS as f64, first as f64);
    now.samples >= TRACES_MIN
        && (now.mean_ms() >= MEAN_GROWTH_MIN * before.mean_ms() + JITTER_MS
            || now.count >= COUNT_GROWTH_MIN * usual_count
            || [BadOutcome::Failed, BadOutcome::Rejected].into_iter().any(|outcome| {
                let [before, now] = totals.map(|of| of.only(outcome));
                now.failed_samples >= TRACES_MIN
                    && now.failures().rate() >= COUNT_GROWTH_MIN * before.failures().rate()
            }))
}
