//! Reads the totals of a large system in few steps, and then divides those in which a change began or
//! ended. By the minute, two hours of 1,000 services have millions of cells.

use std::collections::BTreeSet;
use std::ops::Range;

use clew_diagnose::{DiagnosisInput, SegmentRollup, TimeSegment, UndatedChange};
use clew_rollup::{Minute, Rollup, RollupSelection, ServiceSet, to_minute};
use clew_runtime::{ServiceError, memory_budget};
use futures::FutureExt;
use futures::future::try_join_all;
use futures::stream::{self, StreamExt};

use super::rollups::{RollupParts, RollupReader, STEPS_MAX, select_totals};

/// Maximum number of steps in one read, and of reads at a time.
const READ_STEPS_MAX: u32 = 6;
const READS_AT_ONCE: usize = 2;

/// Totals with up to this many cells are read in short steps.
const FINE_CELLS_MAX: usize = 400_000;

impl RollupParts {
    /// Whether steps of this many minutes would be affordable, and would show more.
    pub(super) fn should_be_read_in(&self, step: u32) -> bool {
        let factor = |part: &SegmentRollup| part.segment.step.div_ceil(step) as usize;
        let cells = self.parts.iter().map(|part| part.rollup.cell_count() * factor(part));
        let is_coarser = |part: &SegmentRollup| factor(part) > 1 && !part.rollup.is_empty();
        cells.sum::<usize>() <= FINE_CELLS_MAX && self.parts.iter().any(is_coarser)
    }
}

impl RollupReader<'_> {
    pub(super) async fn read_coarse_totals(
        self,
        steps_max: u32,
    ) -> Result<RollupParts, ServiceError> {
        let read = async |window: &Range<Minute>| {
            let segments = self.coarse_segments(window, steps_max);
            self.read_coarsely(&segments).await
        };
        let step_of = |minutes: &Range<Minute>| TimeSegment::coarse_step(minutes, steps_max);
        let (window, mut totals) = (&self.query.window, read(&self.query.window).await?);
        // In a long window, a few hours of data would be a single step.
        let filled = totals.extent().map(|of| of.start.max(window.start)..of.end.min(window.end));
        if let Some(filled) = filled.filter(|of| !of.is_empty() && step_of(of) < step_of(window)) {
            drop(totals);
            totals = read(&filled).await?;
        }
        Ok(totals)
    }

    /// Reads a few steps at a time, so that only these are in memory with their whole histograms.
    async fn read_coarsely(self, segments: &[TimeSegment]) -> Result<RollupParts, ServiceError> {
        let mut totals = RollupParts { is_coarse: true, ..RollupParts::default() };
        let segments = Vec::from_iter(
            segments.iter().flat_map(|of| of.clone().with_hours_before(self.hourly_until)),
        );
        let pieces = segments.iter().flat_map(|segment| segment.pieces(READ_STEPS_MAX));
        let reads = Vec::from_iter(pieces.map(|piece| self.read_piece(piece).boxed()));
        let mut reads = stream::iter(reads).buffered(READS_AT_ONCE);
        for segment in segments {
            let (mut sum, mut reservation) = (Rollup::default(), memory_budget::new_reservation());
            let mut of_segment = reads.by_ref().take(segment.pieces(READ_STEPS_MAX).len());
            while let Some(read) = of_segment.next().await {
                let RollupParts { parts, peers, reservations, missing, .. } = read?;
                let add = move || {
                    parts.into_iter().for_each(|part| sum.merge(part.rollup));
                    totals.peers.merge(peers);
                    drop(reservations);
                    (sum.bytes(), sum, totals)
                };
                let bytes;
                (bytes, sum, totals) = self.reader.compute(add).await?;
                reservation.set(bytes as u64).await?;
                totals.missing.merge(missing);
            }
            totals.parts.push(SegmentRollup { segment, rollup: sum });
            totals.reservations.push(reservation);
        }
        Ok(totals)
    }

    async fn read_piece(self, piece: TimeSegment) -> Result<RollupParts, ServiceError> {
        let mut read = self.read(RollupParts::default(), &[piece], &[select_totals()]).await?;
        let coarsen = move || {
            read.parts.iter_mut().for_each(|part| part.rollup.coarsen());
            read
        };
        self.reader.compute(coarsen).await
    }

    fn coarse_segments(self, window: &Range<Minute>, steps_max: u32) -> Vec<TimeSegment> {
        let now = to_minute(self.reader.now().0);
        TimeSegment::coarse(window, self.query.baseline.clone(), now, steps_max)
    }

    /// Divides the long steps in which some changes began or ended, so that they show to the minute.
    pub(super) async fn divide_steps(
        self,
        totals: &mut RollupParts,
        changes: &[UndatedChange],
    ) -> Result<(), ServiceError> {
        let located = Vec::from_iter(changes.iter().map(|change| self.locate(change).boxed()));
        for border in BTreeSet::from_iter(try_join_all(located).await?.concat()) {
            let is_inside = |part: &SegmentRollup| part.segment.divides_step_at(border);
            // Expired spans have left only whole hours.
            let at = totals.parts.iter().position(is_inside).filter(|_| border > self.hourly_until);
            let Some(at) = at else { continue };
            let TimeSegment { minutes: whole, step } = totals.parts[at].segment.clone();
            let first = border - border % step;
            let divided = totals.parts[at].segment.step_at(first);
            let halves = [divided.start..border, border..divided.end];
            let halves = halves.map(|minutes| TimeSegment { minutes, step });
            let read = self.read_coarsely(&halves).await?;
            let Ok([before, after]) = <[SegmentRollup; 2]>::try_from(read.parts) else { continue };
            totals.reservations.extend(read.reservations);
            totals.missing.merge(read.missing);
            let mut earlier = totals.parts.remove(at).rollup;
            let divide = move || {
                let mut later = earlier.split_off(first).split_off(first + step);
                earlier.merge(before.rollup);
                later.merge(after.rollup);
                [(whole.start..border, earlier), (border..whole.end, later)].map(
                    |(minutes, rollup)| SegmentRollup {
                        segment: TimeSegment { minutes, step },
                        rollup,
                    },
                )
            };
            let parts = self.reader.compute(divide).await?;
            totals.parts.splice(at..at, parts);
        }
        Ok(())
    }

    async fn locate(self, change: &UndatedChange) -> Result<Vec<Minute>, ServiceError> {
        let segment = change.segment(STEPS_MAX);
        let services = ServiceSet::Named(change.services.clone());
        let selection = RollupSelection { services, ..select_totals() };
        let RollupParts { parts, reservations: _reservations, .. } =
            self.read(RollupParts::default(), &[segment], &[selection]).await?;
        let now = Some(to_minute(self.reader.now().0));
        let input = DiagnosisInput { totals: parts, now, ..DiagnosisInput::default() };
        let (change, query) = (change.clone(), self.query.clone());
        self.reader.compute(move || change.locate(&input, &query)).await
    }
}
