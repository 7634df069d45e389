//! Adds up the events that a builder finds in traces, by series and minute.
//!
//! With many services, the cell of an event is rarely in the CPU cache. So events are added in
//! batches, by short loops in which the processor can wait for several cells at once.

use clew_model::semconv::CountingRules;
use hashbrown::HashSet;

use super::InternedSeries;
use crate::families::SeriesFamily;
use crate::interner::Interner;
use crate::minute::Minute;
use crate::span::{RollupSpan, SERVER};
use crate::stats::SeriesStats;

const BATCH_EVENTS: usize = 128;

/// The first minute of a step, and a series.
pub(super) type CellKey = (Minute, InternedSeries);

/// How an event ended. See [`SeriesStats::rejected`].
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct EventOutcome {
    pub(super) failed: bool,
    pub(super) rejected: bool,
}

impl From<bool> for EventOutcome {
    #[inline]
    fn from(failed: bool) -> EventOutcome {
        EventOutcome { failed, rejected: false }
    }
}

impl EventOutcome {
    /// A failure that the span reports counts as one, whatever its status code.
    #[inline]
    pub(super) const fn of_request(span: &RollupSpan) -> EventOutcome {
        EventOutcome { failed: span.failed(), rejected: span.traits.is_rejected && !span.failed() }
    }

    /// A call of which only one side has a span has that as both.
    #[inline]
    pub(super) const fn of_call(call: &RollupSpan, served: &RollupSpan) -> EventOutcome {
        let server_failed = served.kind == SERVER && served.failed();
        let has_code = call.traits.is_rejected || served.traits.is_rejected;
        EventOutcome {
            failed: call.failed() || served.failed(),
            rejected: call.failed() && has_code && !server_failed,
        }
    }
}

/// A span, call, request, visit, gap or failure.
#[derive(Debug, Clone, Copy)]
pub(super) struct SeriesEvent {
    pub(super) cell: CellKey,
    /// The number of its trace, from 1. The events of a trace are consecutive.
    pub(super) trace: u64,
    /// May differ from that of its cell if steps are longer than a minute.
    pub(super) minute: Minute,
    pub(super) nanos: u64,
    pub(super) bytes: u64,
    pub(super) outcome: EventOutcome,
    /// Those of its trace.
    pub(super) rules: CountingRules,
    /// `None` if its family is counted without histograms.
    pub(super) bucket: Option<u16>,
}

#[derive(Debug, Default)]
struct CountedCell {
    stats: SeriesStats,
    /// The last trace that was counted here, and the minute of its first event.
    trace: u64,
    minute: Minute,
}

#[derive(Debug, Default)]
pub(super) struct CellCounter {
    batch: Vec<SeriesEvent>,
    keys: Interner<CellKey>,
    cells: Vec<CountedCell>,
    /// Cell, trace and minute of the events that are not in the first minute of their trace there.
    further_minutes: HashSet<(u32, u64, Minute)>,
}

impl CellCounter {
    /// An upper bound of the number of cells.
    pub(super) fn len(&self) -> usize {
        self.cells.len() + self.batch.len()
    }

    #[inline]
    pub(super) fn add(&mut self, event: SeriesEvent) {
        self.batch.push(event);
        if self.batch.len() == BATCH_EVENTS {
            self.add_batch();
        }
    }

    /// The stats of a cell, which may lack its latest events.
    pub(super) fn stats_mut(&mut self, cell: CellKey) -> &mut SeriesStats {
        let number = self.keys.intern(cell);
        self.cells.resize_with(self.keys.all().len(), CountedCell::default);
        &mut self.cells[number as usize].stats
    }

    /// All cells, and their stats in the same order.
    pub(super) fn finish(mut self) -> (Vec<CellKey>, impl Iterator<Item = SeriesStats>) {
        self.add_batch();
        (self.keys.into_all(), self.cells.into_iter().map(|cell| cell.stats))
    }

    fn add_batch(&mut self) {
        let CellCounter { batch, keys, cells, further_minutes } = self;
        let mut numbers = [0; BATCH_EVENTS];
        for (number, event) in numbers.iter_mut().zip(&*batch) {
            *number = keys.intern(event.cell);
        }
        cells.resize_with(keys.all().len(), CountedCell::default);
        for (number, event) in numbers.iter().zip(&*batch) {
            let stats = &mut cells[*number as usize].stats;
            stats.add_to_totals(event.nanos, event.outcome.failed, event.bytes);
            if event.rules >= CountingRules::V4 {
                let is_visit = event.cell.1.family() == SeriesFamily::OwnTimes;
                stats.rejected += u64::from(event.outcome.rejected);
                stats.classified += u64::from(is_visit);
                stats.since_v5 += u64::from(is_visit && event.rules >= CountingRules::V5);
            }
        }
        for (number, event) in numbers.iter().zip(&*batch) {
            let cell = &mut cells[*number as usize];
            if let Some(bucket) = event.bucket {
                cell.stats.durations.count_bucket(bucket);
            }
            if !matches!(event.cell.1.family(), SeriesFamily::OwnTimes | SeriesFamily::Gaps) {
                continue;
            }
            // Repeats count by the minute in any step, so that it equals the sum of its minutes.
            if cell.trace != event.trace {
                (cell.trace, cell.minute) = (event.trace, event.minute);
            } else if cell.minute == event.minute
                || !further_minutes.insert((*number, event.trace, event.minute))
            {
                cell.stats.repeated += 1;
            }
        }
        batch.clear();
    }
}
