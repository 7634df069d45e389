//! Sorts the cells of rollups into a table.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use clew_rollup::{
    CallSide, ConnectionType, OVERFLOW_NAME, RequestClass, RequestKind, RollupSeries, SeriesFamily,
    SeriesStats, ServiceIdentity, without_ids,
};
use hashbrown::{HashMap, HashSet};

use super::requests::RequestFilter;
use super::{
    DiagnosisTable, DiagnosisTimeline, EntryEndpoint, FaultSite, OperationCells, SelectedRequests,
    ServiceNode, StepStats,
};
use crate::input::{DiagnosisInput, DiagnosisQuery, SegmentRollup};
use crate::parallel::{LARGE_ROLLUP_CELLS, SERIES_PER_TASK, join, search_each};

fn class_of(series: &RollupSeries) -> Option<&RequestClass> {
    super::requests::class_of(series).map(|(class, _)| class)
}

/// The service by which the details of a series are read, and the other end of a call.
const fn services_of(series: &RollupSeries) -> [Option<&ServiceIdentity>; 2] {
    match series {
        RollupSeries::Own { service, .. } => [Some(service), None],
        RollupSeries::Gap { client, server, .. } | RollupSeries::Call { client, server, .. } => {
            [Some(client), Some(server)]
        }
        _ => [None, None],
    }
}

fn detail_key(series: &RollupSeries) -> (SeriesFamily, Option<&ServiceIdentity>) {
    (series.family(), services_of(series)[0])
}

fn series_in(parts: &[SegmentRollup]) -> impl Iterator<Item = &RollupSeries> {
    parts.iter().flat_map(|part| part.rollup.series())
}

/// The services and the classes of requests in one rollup.
#[derive(Default)]
struct RollupNames<'a> {
    services: HashSet<&'a ServiceIdentity>,
    classes: HashSet<&'a RequestClass>,
}

impl<'a> RollupNames<'a> {
    fn of(part: &'a SegmentRollup) -> RollupNames<'a> {
        let mut names = RollupNames::default();
        for series in part.rollup.series() {
            names.classes.extend(class_of(series));
            names.services.extend(services_of(series).into_iter().flatten());
        }
        names
    }
}

/// The positions in a table. Most names occur in many series, and are only looked at once.
struct TableOrdinals<'a> {
    services: HashMap<&'a ServiceIdentity, usize>,
    /// Classes that differ only in IDs are one endpoint.
    endpoints: HashMap<&'a RequestClass, u32>,
}

/// Some series of a rollup, by their positions. One thread collects their cells.
struct SeriesBatch<'a> {
    part: &'a SegmentRollup,
    series: Range<usize>,
    is_of_totals: bool,
}

/// The cells of a series, with the ordinals of its endpoint and its services.
struct PlacedSeries<'a> {
    series: &'a RollupSeries,
    endpoint: Option<u32>,
    ends: [Option<usize>; 2],
    cells: Vec<StepStats<'a>>,
}

fn batches(parts: &[SegmentRollup], is_of_totals: bool) -> impl Iterator<Item = SeriesBatch<'_>> {
    parts.iter().flat_map(move |part| {
        let count = part.rollup.series().len();
        (0..count).step_by(SERIES_PER_TASK).map(move |first| SeriesBatch {
            part,
            series: first..count.min(first + SERIES_PER_TASK),
            is_of_totals,
        })
    })
}

impl<'a> DiagnosisTable<'a> {
    pub(crate) fn new(input: &'a DiagnosisInput, query: &'a DiagnosisQuery) -> DiagnosisTable<'a> {
        let DiagnosisInput { totals, details, history, .. } = input;
        let timeline = DiagnosisTimeline::new(input, query);
        let parts = Vec::from_iter([totals, details, history].into_iter().flatten());
        let is_large = parts.iter().any(|part| part.rollup.cell_count() >= LARGE_ROLLUP_CELLS);
        let names = search_each(&parts, is_large, |part| vec![RollupNames::of(part)]);
        let (filter, (upgrade, detailed)) = join(
            is_large,
            || RequestFilter::new(totals, &timeline),
            || {
                let upgrade = find_upgrade_to_v2(input)
                    .max(find_upgrade(input, |of| of.classified))
                    .max(find_upgrade(input, |of| of.since_v5));
                (upgrade, HashSet::<_>::from_iter(series_in(details).map(detail_key)))
            },
        );
        let mut table = DiagnosisTable {
            query,
            timeline,
            services: Vec::new(),
            classes: Vec::new(),
            sites: BTreeMap::new(),
            environments: BTreeMap::new(),
            upgrade,
            has_weights: false,
            is_large,
            filter: RequestFilter::default(),
        };
        let ordinals = table.add_names(&names);
        let all = Vec::from_iter(
            batches(totals, true).chain(batches(details, false)).chain(batches(history, false)),
        );
        let placed = search_each(&all, is_large, |batch| {
            table.collect_cells(batch, &ordinals, |series| {
                filter.counts(series)
                    && !(batch.is_of_totals && detailed.contains(&detail_key(series)))
            })
        });
        table.has_weights = placed.iter().any(|of| of.cells[0].weight != 1.0);
        let (calls, others): (Vec<_>, Vec<_>) =
            placed.into_iter().partition(|of| of.series.family() == SeriesFamily::Calls);
        let DiagnosisTable { services, sites, classes, .. } = &mut table;
        join(is_large, || add_calls(services, calls), || add_sites(sites, classes, others));
        table.filter = filter;
        table.select_services();
        table.select_requests();
        table
    }

    fn add_names(&mut self, names: &[RollupNames<'a>]) -> TableOrdinals<'a> {
        let classes = HashSet::<_>::from_iter(names.iter().flat_map(|of| &of.classes).copied());
        let classes = Vec::from_iter(classes);
        let seen = HashSet::<_>::from_iter(names.iter().flat_map(|of| &of.services).copied());
        let entries = classes.iter().map(|class| &class.service);
        let mut services = HashMap::new();
        for identity in BTreeSet::from_iter(entries.chain(seen)) {
            services.insert(identity, self.services.len());
            self.services
                .push(ServiceNode { identity: identity.clone(), ..ServiceNode::default() });
        }
        let keys = Vec::from_iter(classes.iter().map(|class| {
            (services[&class.service], Arc::<str>::from(without_ids(&class.operation)))
        }));
        let sorted = BTreeMap::from_iter(BTreeSet::from_iter(&keys).into_iter().zip(0..));
        self.classes.extend(sorted.keys().map(|(service, operation)| EntryEndpoint {
            service: *service,
            operation: Arc::clone(operation),
            requests: Vec::new(),
        }));
        let endpoints = classes.into_iter().zip(keys.iter().map(|key| sorted[key]));
        TableOrdinals { services, endpoints: endpoints.collect() }
    }

    /// The wanted series of a batch that have cells.
    fn collect_cells(
        &self,
        batch: &SeriesBatch<'a>,
        ordinals: &TableOrdinals<'a>,
        is_wanted: impl Fn(&'a RollupSeries) -> bool,
    ) -> Vec<PlacedSeries<'a>> {
        let (SegmentRollup { segment, rollup }, first) = (batch.part, batch.series.start);
        let cells = || {
            let steps = rollup.indexed().filter_map(|(minute, cells)| {
                Some((self.timeline.position(segment.step_at(minute).start)?, cells))
            });
            steps.flat_map(|(step, cells)| {
                let own = cells.filter(|(at, _)| batch.series.contains(at));
                own.map(move |(at, stats)| (at - first, step, stats))
            })
        };
        let mut lengths = vec![0; batch.series.len()];
        cells().for_each(|(at, ..)| lengths[at] += 1);
        let place = |(series, length): (&'a RollupSeries, usize)| {
            if length == 0 || !is_wanted(series) {
                return None;
            }
            let endpoint = class_of(series).map(|class| ordinals.endpoints[class]);
            let class =
                endpoint.filter(|at| *self.classes[*at as usize].operation != *OVERFLOW_NAME);
            let ends = services_of(series).map(|end| Some(ordinals.services[end?]));
            let placed = PlacedSeries { series, endpoint, ends, cells: Vec::with_capacity(length) };
            Some((placed, class, series.multiplier()))
        };
        let mut by_series =
            Vec::from_iter(rollup.series()[batch.series.clone()].iter().zip(lengths).map(place));
        cells().for_each(|(at, step, stats)| {
            if let Some((placed, class, weight)) = &mut by_series[at] {
                let is_call = placed.series.counts_rejections_as_errors();
                placed.cells.push(StepStats {
                    class: *class,
                    step,
                    weight: *weight,
                    is_call,
                    stats,
                });
            }
        });
        by_series.into_iter().flatten().map(|(placed, ..)| placed).collect()
    }

    fn select_services(&mut self) {
        let all = 0..self.services.len();
        let reached = self.downstream(all.clone().filter(|at| self.is_named(*at)));
        for at in all {
            let is_in_scope = |at: &usize| self.query.scope.contains(self.identity(*at));
            // A database has no namespace, and belongs to those who use it.
            let is_used = !self.is_traced(at) && self.services[at].callers.iter().any(is_in_scope);
            self.services[at].is_selected = match self.query.service {
                Some(_) => reached.contains(&at),
                None => is_in_scope(&at) || is_used,
            };
        }
    }

    /// The requests that begin in the selected services. For a named service, or a namespace in
    /// which none begin, the calls to them.
    fn select_requests(&mut self) {
        let environments = self.services.iter().map(|node| &node.identity.environment);
        let mut lists = BTreeMap::<_, [Vec<StepStats<'a>>; 2]>::from_iter(
            environments.map(|of| (of, Default::default())),
        );
        for site in self.entry_calls() {
            let [_, calls] = lists.entry(&self.identity(site.service).environment).or_default();
            calls.extend(self.calls(site).iter().flat_map(|of| &of.served));
        }
        for class in self.classes.iter().filter(|class| self.is_entry(class.service)) {
            let [roots, _] = lists.entry(&self.identity(class.service).environment).or_default();
            roots.extend(&class.requests);
        }
        let environments = lists.into_iter().map(|(environment, [roots, calls])| {
            let prefers_calls = self.query.service.is_some() && !calls.is_empty();
            let cells = if prefers_calls || roots.is_empty() { calls } else { roots };
            (
                Arc::clone(environment),
                SelectedRequests { by_step: self.timeline.by_step(&cells), cells },
            )
        });
        self.environments = environments.collect();
    }
}

fn append<'a>(list: &mut Vec<StepStats<'a>>, mut cells: Vec<StepStats<'a>>) {
    match list.is_empty() {
        true => *list = cells,
        false => list.append(&mut cells),
    }
}

fn add_calls<'a>(services: &mut [ServiceNode<'a>], placed: Vec<PlacedSeries<'a>>) {
    for PlacedSeries { series, ends, cells, .. } in placed {
        let (RollupSeries::Call { connection, side, .. }, [Some(client), Some(server)]) =
            (series, ends)
        else {
            continue;
        };
        if !matches!(
            side,
            CallSide::Client | CallSide::Server | CallSide::Queue | CallSide::Awaited
        ) {
            continue;
        }
        services[server].callers.insert(client);
        let calls = services[client].calls.entry(server).or_default();
        calls.is_messaging |= *connection == ConnectionType::Messaging;
        let list = match (side, connection) {
            (CallSide::Client, ConnectionType::Direct) => &mut calls.answered,
            (CallSide::Client, _) => &mut calls.unanswered,
            (CallSide::Server, _) => &mut calls.served,
            (CallSide::Awaited, _) => &mut calls.awaited,
            _ => &mut calls.lags,
        };
        append(list, cells);
    }
}

/// Adds visits, gaps and requests.
fn add_sites<'a>(
    sites: &mut BTreeMap<FaultSite, OperationCells<'a>>,
    classes: &mut [EntryEndpoint<'a>],
    placed: Vec<PlacedSeries<'a>>,
) {
    for PlacedSeries { series, endpoint, ends, cells } in placed {
        let (site, operation) = match (series, endpoint, ends) {
            (RollupSeries::Request { .. }, Some(endpoint), _) => {
                append(&mut classes[endpoint as usize].requests, cells);
                continue;
            }
            (RollupSeries::Own { operation, .. }, _, [Some(own), _]) => {
                (FaultSite::visits(own), operation)
            }
            (RollupSeries::Gap { server, operation, .. }, _, [Some(own), _])
                if server.name.is_empty() =>
            {
                (FaultSite { is_call: true, ..FaultSite::visits(own) }, operation)
            }
            (RollupSeries::Gap { operation, .. }, _, [Some(own), Some(other)]) => {
                (FaultSite::calls(own, other), operation)
            }
            _ => continue,
        };
        let operations = sites.entry(site).or_default();
        append(operations.entry(without_ids(operation).into()).or_default(), cells);
    }
    for cells in sites.values_mut().flat_map(BTreeMap::values_mut) {
        cells.sort_by_key(|cell| cell.class);
    }
}

/// The last minute with requests that have no kind, if others have one.
fn find_upgrade_to_v2(input: &DiagnosisInput) -> Option<clew_rollup::Minute> {
    let is_old =
        |series: &RollupSeries| class_of(series).map(|of| of.kind == RequestKind::Unclassified);
    series_in(&input.totals).find(|series| is_old(series) == Some(false))?;
    let parts = input.totals.iter().chain(&input.history);
    let last = parts.filter_map(|SegmentRollup { segment, rollup }| {
        rollup.series().iter().find(|series| is_old(series) == Some(true))?;
        let minute = rollup.last_minute_of_earlier_rules().or(Some(rollup.indexed().last()?.0))?;
        segment.step_at(minute).last()
    });
    last.max()
}

/// The last minute with visits that were not `counted` by some rules, if others were.
fn find_upgrade(
    input: &DiagnosisInput,
    counted: fn(&SeriesStats) -> u64,
) -> Option<clew_rollup::Minute> {
    let (mut last, mut has_counted) = (None, false);
    for SegmentRollup { segment, rollup } in input.totals.iter().chain(&input.history) {
        let is_visit =
            Vec::from_iter(rollup.series().iter().map(|of| of.family() == SeriesFamily::OwnTimes));
        for (minute, cells) in rollup.indexed() {
            for (_, stats) in cells.filter(|(at, _)| is_visit[*at]) {
                has_counted |= counted(stats) > 0;
                if counted(stats) < stats.count {
                    last = last.max(segment.step_at(minute).last());
                }
            }
        }
    }
    last.filter(|_| has_counted)
}
