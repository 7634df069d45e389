//! Sorts the cells of rollups into a table.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_rollup::{
    CallSide, ConnectionType, Interner, OVERFLOW_NAME, RequestClass, RequestKind, RollupSeries,
    SeriesFamily, ServiceIdentity, without_ids,
};

use super::requests::RequestFilter;
use super::{
    DiagnosisTable, DiagnosisTimeline, EntryEndpoint, FaultSite, SelectedRequests, ServiceNode,
    StepStats,
};
use crate::input::{DiagnosisInput, DiagnosisQuery, SegmentRollup};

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

/// The positions in a table. Most names occur in many series, and are only looked at once.
struct TableOrdinals<'a> {
    services: Interner<&'a ServiceIdentity>,
    classes: Interner<&'a RequestClass>,
    /// For each of `classes`. Those that differ only in IDs are one endpoint.
    endpoints: Vec<u32>,
}

impl<'a> DiagnosisTable<'a> {
    pub(crate) fn new(input: &'a DiagnosisInput, query: &'a DiagnosisQuery) -> DiagnosisTable<'a> {
        let DiagnosisInput { totals, details, history, .. } = input;
        let timeline = DiagnosisTimeline::new(input, query);
        let filter = RequestFilter::new(totals, &timeline);
        let mut table = DiagnosisTable {
            query,
            timeline,
            services: Vec::new(),
            classes: Vec::new(),
            sites: BTreeMap::new(),
            environments: BTreeMap::new(),
            upgrade: find_upgrade_to_v2(input).max(find_upgrade_to_v4(input)),
            has_weights: false,
            filter: RequestFilter::default(),
        };
        let mut ordinals =
            table.add_names([totals, details, history].into_iter().flat_map(|of| series_in(of)));
        let counts = |series: &RollupSeries| filter.counts(series);
        let detailed = BTreeSet::from_iter(series_in(details).map(detail_key));
        for part in totals {
            table.add_part(part, &mut ordinals, |of| {
                counts(of) && !detailed.contains(&detail_key(of))
            });
        }
        details.iter().chain(history).for_each(|part| table.add_part(part, &mut ordinals, counts));
        for cells in table.sites.values_mut().flat_map(BTreeMap::values_mut) {
            cells.sort_by_key(|cell| cell.class);
        }
        table.filter = filter;
        table.select_services();
        table.select_requests();
        table
    }

    fn add_names(&mut self, all: impl Iterator<Item = &'a RollupSeries>) -> TableOrdinals<'a> {
        let mut seen = Interner::<&ServiceIdentity>::default();
        let mut classes = Interner::<&RequestClass>::default();
        for series in all {
            if let Some(class) = class_of(series) {
                classes.intern(class);
            }
            for service in services_of(series).into_iter().flatten() {
                seen.intern(service);
            }
        }
        let entries = classes.all().iter().map(|class| &class.service);
        let mut services = Interner::default();
        for identity in BTreeSet::from_iter(entries.chain(seen.into_all())) {
            services.intern(identity);
            self.services
                .push(ServiceNode { identity: identity.clone(), ..ServiceNode::default() });
        }
        let keys = Vec::from_iter(classes.all().iter().map(|class| {
            (
                services.intern(&class.service) as usize,
                Arc::<str>::from(without_ids(&class.operation)),
            )
        }));
        let sorted = BTreeMap::from_iter(BTreeSet::from_iter(&keys).into_iter().zip(0..));
        self.classes.extend(sorted.keys().map(|(service, operation)| EntryEndpoint {
            service: *service,
            operation: Arc::clone(operation),
            requests: Vec::new(),
        }));
        TableOrdinals { services, classes, endpoints: keys.iter().map(|key| sorted[key]).collect() }
    }

    fn add_part(
        &mut self,
        SegmentRollup { segment, rollup }: &'a SegmentRollup,
        ordinals: &mut TableOrdinals<'a>,
        is_wanted: impl Fn(&'a RollupSeries) -> bool,
    ) {
        let mut lengths = vec![0; rollup.series().len()];
        rollup.indexed().flat_map(|(_, cells)| cells).for_each(|(series, _)| lengths[series] += 1);
        let mut by_series = Vec::from_iter(lengths.into_iter().map(Vec::with_capacity));
        for (minute, cells) in rollup.indexed() {
            let Some(step) = self.timeline.position(segment.step_at(minute).start) else {
                continue;
            };
            for (series, stats) in cells {
                by_series[series].push(StepStats {
                    class: None,
                    step,
                    weight: 1.0,
                    is_call: false,
                    stats,
                });
            }
        }
        for (series, mut cells) in rollup.series().iter().zip(by_series) {
            if cells.is_empty() || !is_wanted(series) {
                continue;
            }
            let endpoint =
                class_of(series).map(|of| ordinals.endpoints[ordinals.classes.intern(of) as usize]);
            let class =
                endpoint.filter(|at| *self.classes[*at as usize].operation != *OVERFLOW_NAME);
            let ends = services_of(series).map(|end| Some(ordinals.services.intern(end?) as usize));
            let weight = series.weight().unwrap_or(1.0);
            self.has_weights |= weight != 1.0;
            let is_call = series.counts_rejections_as_errors();
            cells.iter_mut().for_each(|cell| *cell = StepStats { class, weight, is_call, ..*cell });
            match self.list_of(series, endpoint, ends) {
                Some(list) if list.is_empty() => *list = cells,
                Some(list) => list.append(&mut cells),
                None => {}
            }
        }
    }

    /// Where the cells of a series belong.
    fn list_of(
        &mut self,
        series: &RollupSeries,
        endpoint: Option<u32>,
        [own, other]: [Option<usize>; 2],
    ) -> Option<&mut Vec<StepStats<'a>>> {
        let (site, operation) = match series {
            RollupSeries::Request { .. } => {
                return Some(&mut self.classes[endpoint? as usize].requests);
            }
            RollupSeries::Call {
                connection,
                side:
                    side @ (CallSide::Client | CallSide::Server | CallSide::Queue | CallSide::Awaited),
                ..
            } => {
                self.services[other?].callers.insert(own?);
                let calls = self.services[own?].calls.entry(other?).or_default();
                calls.is_messaging |= *connection == ConnectionType::Messaging;
                return Some(match (side, connection) {
                    (CallSide::Client, ConnectionType::Direct) => &mut calls.answered,
                    (CallSide::Client, _) => &mut calls.unanswered,
                    (CallSide::Server, _) => &mut calls.served,
                    (CallSide::Awaited, _) => &mut calls.awaited,
                    _ => &mut calls.lags,
                });
            }
            RollupSeries::Own { operation, .. } => (FaultSite::visits(own?), operation),
            RollupSeries::Gap { server, operation, .. } if server.name.is_empty() => {
                (FaultSite { is_call: true, ..FaultSite::visits(own?) }, operation)
            }
            RollupSeries::Gap { operation, .. } => (FaultSite::calls(own?, other?), operation),
            _ => return None,
        };
        Some(self.sites.entry(site).or_default().entry(without_ids(operation).into()).or_default())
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

/// The last minute with visits that were counted without their rejections, if others were not.
fn find_upgrade_to_v4(input: &DiagnosisInput) -> Option<clew_rollup::Minute> {
    let (mut last, mut has_classified) = (None, false);
    for SegmentRollup { segment, rollup } in input.totals.iter().chain(&input.history) {
        let is_visit =
            Vec::from_iter(rollup.series().iter().map(|of| of.family() == SeriesFamily::OwnTimes));
        for (minute, cells) in rollup.indexed() {
            for (_, stats) in cells.filter(|(at, _)| is_visit[*at]) {
                has_classified |= stats.classified > 0;
                if stats.classified < stats.count {
                    last = last.max(segment.step_at(minute).last());
                }
            }
        }
    }
    last.filter(|_| has_classified)
}
