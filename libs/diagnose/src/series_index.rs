//! The cells of a rollup by service and series, to follow single services over time.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use clew_rollup::{CallSide, Minute, Rollup, RollupSeries, SeriesStats};

use crate::sums::{SeriesTotals, Summand};

/// The positions in [`Rollup::series`] of the series that involve one service.
#[derive(Debug, Default)]
pub(crate) struct ServiceSeries {
    /// Empty if the service sends no spans.
    pub(crate) visits: Vec<usize>,
    /// Requests that begin in the service.
    pub(crate) requests: Vec<usize>,
    pub(crate) incoming_gaps: Vec<usize>,
    pub(crate) outgoing_gaps: Vec<usize>,
    /// As measured by the server.
    pub(crate) incoming_calls: Vec<usize>,
    /// As measured by the server.
    pub(crate) outgoing_calls: Vec<usize>,
}

static NO_SERIES: ServiceSeries = ServiceSeries {
    visits: Vec::new(),
    requests: Vec::new(),
    incoming_gaps: Vec::new(),
    outgoing_gaps: Vec::new(),
    incoming_calls: Vec::new(),
    outgoing_calls: Vec::new(),
};

/// Services go by their names alone, as in causes.
pub(crate) struct SeriesIndex<'a> {
    pub(crate) series: &'a [RollupSeries],
    pub(crate) services: BTreeMap<&'a str, ServiceSeries>,
    /// The minutes with data, in ascending order.
    pub(crate) minutes: Vec<Minute>,
    /// For each series, in ascending order.
    cells: Vec<Vec<(Minute, &'a SeriesStats)>>,
}

impl<'a> SeriesIndex<'a> {
    pub(crate) fn new(rollup: &'a Rollup) -> SeriesIndex<'a> {
        let series = rollup.series();
        let mut counts = vec![0; series.len()];
        rollup.indexed().for_each(|(_, cells)| cells.for_each(|(at, _)| counts[at] += 1));
        let mut cells = Vec::from_iter(counts.into_iter().map(Vec::with_capacity));
        let mut minutes = Vec::new();
        for (minute, of_minute) in rollup.indexed().filter(|(_, cells)| cells.len() > 0) {
            minutes.push(minute);
            of_minute.for_each(|(at, stats)| cells[at].push((minute, stats)));
        }
        let mut services = BTreeMap::<&str, ServiceSeries>::new();
        for (at, series) in series.iter().enumerate().filter(|(at, _)| !cells[*at].is_empty()) {
            match series {
                RollupSeries::Request(class) => {
                    services.entry(&class.service).or_default().requests.push(at);
                }
                RollupSeries::Own { service, .. } => {
                    services.entry(&service.name).or_default().visits.push(at);
                }
                RollupSeries::Gap { client, server, .. } => {
                    services.entry(&client.name).or_default().outgoing_gaps.push(at);
                    services.entry(&server.name).or_default().incoming_gaps.push(at);
                }
                RollupSeries::Call { client, server, side: CallSide::Server, .. } => {
                    services.entry(&client.name).or_default().outgoing_calls.push(at);
                    services.entry(&server.name).or_default().incoming_calls.push(at);
                }
                _ => {}
            }
        }
        SeriesIndex { series, services, minutes, cells }
    }

    pub(crate) fn service(&self, name: &str) -> &ServiceSeries {
        self.services.get(name).unwrap_or(&NO_SERIES)
    }

    /// The range from the first to the last minute with data.
    pub(crate) fn extent(&self) -> Range<Minute> {
        let ends = self.minutes.first().zip(self.minutes.last());
        ends.map_or(0..0, |(first, last)| *first..last.saturating_add(1))
    }

    /// Whether a service sends spans itself.
    pub(crate) fn is_traced(&self, name: &str) -> bool {
        !self.service(name).visits.is_empty()
    }

    /// The cells of some series in some minutes.
    pub(crate) fn cells(
        &self,
        series: &[usize],
        minutes: &Range<Minute>,
    ) -> impl Iterator<Item = (Minute, &'a SeriesStats)> + Clone {
        let Range { start, end } = *minutes;
        series.iter().flat_map(move |at| {
            let cells = &self.cells[*at];
            let first = cells.partition_point(|(minute, _)| *minute < start);
            cells[first..].iter().copied().take_while(move |(minute, _)| *minute < end)
        })
    }

    pub(crate) fn totals(&self, series: &[usize], minutes: &Range<Minute>) -> SeriesTotals {
        let cells = self.cells(series, minutes).map(|(_, stats)| SeriesTotals::from_stats(stats));
        cells.fold(SeriesTotals::default(), SeriesTotals::plus)
    }

    /// The client and the server of a series of calls or gaps.
    pub(crate) fn endpoints(&self, series: usize) -> (&'a str, &'a str) {
        match &self.series[series] {
            RollupSeries::Call { client, server, .. }
            | RollupSeries::Gap { client, server, .. } => (&client.name, &server.name),
            _ => ("", ""),
        }
    }

    /// `service`, and all services and queues that it leads to.
    pub(crate) fn downstream_of(&self, service: &str) -> BTreeSet<&'a str> {
        let mut next = Vec::from_iter(self.services.get_key_value(service).map(|(name, _)| *name));
        let mut reached = BTreeSet::new();
        while let Some(service) = next.pop() {
            if reached.insert(service) {
                let calls = self.service(service).outgoing_calls.iter();
                next.extend(calls.map(|call| self.endpoints(*call).1));
            }
        }
        reached
    }
}
