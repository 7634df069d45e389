//! Decides which minutes a diagnosis compares, and reads their rollups.

use std::collections::BTreeSet;
use std::ops::Range;

use clew_coordinator::MissingSources;
use clew_diagnose::{
    COARSE_STEPS_MAX, DiagnosisQuery, DiagnosisSuspects, LastingFailure, SegmentRollup, TimeSegment,
};
use clew_model::time::HOUR_MINUTES;
use clew_rollup::SeriesFamily::{self, Calls, Failures, Gaps, OwnTimes, Requests};
use clew_rollup::{FamilySet, Minute, PeerDirectory, RollupSelection, ServiceScope, ServiceSet};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryReservation};
use futures::FutureExt;
use futures::future::try_join_all;

use crate::reader::TenantReader;

/// The lengths of the default baseline, which are tried in turn while it has too few requests.
pub(super) const BASELINE_MINUTES: [u32; 3] = [HOUR_MINUTES, 6 * HOUR_MINUTES, 24 * HOUR_MINUTES];
pub(super) const BASELINE_REQUESTS_MIN: u64 = 300;

/// The default baseline of a long window has this many steps.
const BASELINE_STEPS: u32 = 12;

/// Maximum number of steps in a window.
pub(super) const STEPS_MAX: u32 = 370;

/// The end of a long window that is read in short steps.
const FINE_MINUTES: u32 = 20;

/// How far back the onset of lasting failures is looked for.
const HISTORY_MINUTES: u32 = 7 * 24 * HOUR_MINUTES;

pub(super) const FAMILIES: [SeriesFamily; 4] = [Requests, OwnTimes, Gaps, Calls];

#[derive(Default)]
pub(super) struct RollupParts {
    pub(super) parts: Vec<SegmentRollup>,
    pub(super) peers: PeerDirectory,
    pub(super) reservations: Vec<MemoryReservation>,
    pub(super) missing: MissingSources,
    pub(super) is_coarse: bool,
}

impl RollupParts {
    /// The minutes from the first to the last step with data.
    pub(super) fn extent(&self) -> Option<Range<Minute>> {
        let steps = self
            .parts
            .iter()
            .flat_map(|of| of.rollup.indexed().map(|(at, _)| of.segment.step_at(at)));
        steps.reduce(|a, b| a.start.min(b.start)..a.end.max(b.end))
    }

    fn requests_before(&self, end: Minute) -> u64 {
        let minutes = self
            .parts
            .iter()
            .flat_map(|part| part.rollup.minutes().take_while(|(at, _)| *at < end));
        let requests =
            minutes.flat_map(|(_, cells)| cells).filter(|(series, _)| series.family() == Requests);
        requests.map(|(_, stats)| stats.count).fold(0, u64::saturating_add)
    }
}

pub(super) fn select(families: &[SeriesFamily], services: ServiceSet) -> RollupSelection {
    let families = FamilySet::from_slice(families);
    RollupSelection { families, histograms: families, services, ..RollupSelection::ALL }
}

pub(super) fn select_totals() -> RollupSelection {
    let all = select(&FAMILIES, ServiceSet::All);
    RollupSelection { names: false, histograms: all.families.without(Calls), ..all }
}

fn without_histograms(selection: RollupSelection) -> RollupSelection {
    RollupSelection { histograms: FamilySet::NONE, ..selection }
}

#[derive(Clone, Copy)]
pub(super) struct RollupReader<'a> {
    pub(super) reader: TenantReader<'a>,
    pub(super) query: &'a DiagnosisQuery,
    /// Before this minute, spans have expired and left only hourly sums.
    pub(super) hourly_until: Minute,
}

impl<'a> RollupReader<'a> {
    pub(super) async fn new(
        reader: TenantReader<'a>,
        query: &'a DiagnosisQuery,
    ) -> Result<Self, ServiceError> {
        let [.., longest] = BASELINE_MINUTES;
        let start = query.window.start.saturating_sub(longest);
        let start = query.baseline.as_ref().map_or(start, |baseline| baseline.start.min(start));
        let hourly_until = reader.stored_range(&(start..query.window.end)).await?.hourly_until();
        Ok(RollupReader { reader, query, hourly_until })
    }

    /// Adds each selection for each segment.
    pub(super) async fn read(
        self,
        mut read: RollupParts,
        segments: &[TimeSegment],
        selections: &[RollupSelection],
    ) -> Result<RollupParts, ServiceError> {
        // Requests to a namespace may begin in another.
        let scope = ServiceScope { namespace: None, ..self.query.scope.clone() };
        let segments = Vec::from_iter(
            segments.iter().flat_map(|of| of.clone().with_hours_before(self.hourly_until)),
        );
        let mut reads = Vec::new();
        for segment in segments.iter().filter(|segment| !segment.minutes.is_empty()) {
            for selection in
                selections.iter().filter(|of| of.services != ServiceSet::Named(Vec::new()))
            {
                let TimeSegment { minutes, step } = segment.clone();
                let selection =
                    RollupSelection { minutes, step, ..selection.clone() }.in_scope(&scope);
                reads.push(
                    async move { self.reader.rollups(&selection).await.map(|of| (segment, of)) }
                        .boxed(),
                );
            }
        }
        for (segment, response) in try_join_all(reads).await? {
            read.parts
                .push(SegmentRollup { segment: segment.clone(), rollup: response.value.rollup });
            read.peers.merge(response.value.peers);
            read.reservations.push(response.value.reservation);
            read.missing.merge(response.missing);
        }
        Ok(read)
    }

    /// Like [`Self::read`], for what a diagnosis can do without.
    async fn read_if_it_fits(
        self,
        what: &str,
        segments: &[TimeSegment],
        selections: &[RollupSelection],
    ) -> Result<RollupParts, ServiceError> {
        match self.read(RollupParts::default(), segments, selections).await {
            Err(error) if memory_budget::is_too_large(&error) => {
                let mut nothing = RollupParts::default();
                nothing.missing.add("overflow", what.to_owned(), error.message);
                Ok(nothing)
            }
            result => result,
        }
    }

    /// The sums per service and edge, in the window and in the baseline.
    pub(super) async fn read_totals(self) -> Result<RollupParts, ServiceError> {
        let mut totals = self.read_fitting_totals().await?;
        if totals
            .parts
            .iter()
            .any(|part| FAMILIES.iter().any(|of| part.rollup.unattributed(*of) > 0))
        {
            let why = "there are more services or edges than rollups keep";
            totals.missing.add("overflow", "the rarest services".to_owned(), why);
        }
        Ok(totals)
    }

    /// Uses short steps unless they would have too many cells.
    async fn read_fitting_totals(self) -> Result<RollupParts, ServiceError> {
        let is_too_large =
            |read: &Result<_, _>| read.as_ref().is_err_and(memory_budget::is_too_large);
        let (window, [usual, fewest]) = (&self.query.window, COARSE_STEPS_MAX);
        let recent = window.start.saturating_sub(BASELINE_MINUTES[0])..window.end;
        if self.reader.has_many_spans(&recent).await? {
            let step = TimeSegment::covering(window.clone(), STEPS_MAX).step;
            match self.read_coarse_totals(usual).boxed().await {
                Ok(totals) if totals.should_be_read_in(step) => {}
                coarse if is_too_large(&coarse) => {
                    return self.read_coarse_totals(fewest).boxed().await;
                }
                coarse => return coarse,
            }
        }
        let mut totals = self.read_fine_totals().boxed().await;
        for steps_max in COARSE_STEPS_MAX {
            if is_too_large(&totals) {
                totals = self.read_coarse_totals(steps_max).boxed().await;
            }
        }
        totals
    }

    async fn read_fine_totals(self) -> Result<RollupParts, ServiceError> {
        let selection = &[select_totals()];
        let cover = |minutes| TimeSegment::covering(minutes, STEPS_MAX);
        let divide = |segment: TimeSegment| segment.with_fine_end(FINE_MINUTES, STEPS_MAX);
        let TimeSegment { minutes: window, step } = cover(self.query.window.clone());
        if let Some(baseline) = self.query.baseline.clone() {
            let segments = [vec![cover(baseline)], divide(cover(window))].concat();
            return self.read(RollupParts::default(), &segments, selection).await;
        }
        let mut start = window.start.saturating_sub(BASELINE_MINUTES[0].max(BASELINE_STEPS * step))
            / step
            * step;
        let segments = divide(TimeSegment { minutes: start..window.end, step });
        let mut totals = self.read(RollupParts::default(), &segments, selection).await?;
        // In a long window, an hour of data would be a single step.
        if let Some(finer) = totals.extent().map(cover).filter(|finer| finer.step < step) {
            drop(totals);
            return self.read(RollupParts::default(), &divide(finer), selection).await;
        }
        for minutes in &BASELINE_MINUTES[1..] {
            let from = window.start.saturating_sub(*minutes).min(start);
            if totals.requests_before(window.start) < BASELINE_REQUESTS_MIN {
                totals = self.read(totals, &[cover(from..start)], selection).await?;
                start = from;
            }
        }
        Ok(totals)
    }

    /// Makes room for the details. From here on, durations only matter at the sites of the suspects.
    pub(super) async fn shrink_totals(
        self,
        mut totals: RollupParts,
        suspects: &DiagnosisSuspects,
    ) -> Result<RollupParts, ServiceError> {
        let services = suspects.services.clone();
        if services == ServiceSet::All {
            return Ok(totals);
        }
        let shrink = move || {
            totals.parts.iter_mut().for_each(|part| part.rollup.retain_site_histograms(&services));
            (totals.parts.iter().map(|part| part.rollup.bytes() as u64).sum(), totals)
        };
        let (mut needed, mut totals) = self.reader.compute(shrink).await?;
        for reservation in &mut totals.reservations {
            reservation.shrink(needed);
            needed -= reservation.bytes();
        }
        Ok(totals)
    }

    pub(super) async fn read_details(
        self,
        segments: &[TimeSegment],
        suspects: &DiagnosisSuspects,
    ) -> Result<RollupParts, ServiceError> {
        let mut selections = match &suspects.services {
            ServiceSet::All => vec![select(&[Requests, OwnTimes, Gaps], ServiceSet::All)],
            some => {
                vec![select(&[Requests], ServiceSet::All), select(&[OwnTimes, Gaps], some.clone())]
            }
        };
        selections.push(select(&[Calls], ServiceSet::Named(suspects.clients.clone())));
        self.read_if_it_fits("operations and endpoints", segments, &selections).await
    }

    pub(super) async fn read_failures(
        self,
        segments: &[TimeSegment],
        suspects: &DiagnosisSuspects,
    ) -> Result<RollupParts, ServiceError> {
        let selection =
            without_histograms(select(&[Failures], ServiceSet::Named(suspects.doubtful.clone())));
        let mut read = self.read_if_it_fits("error groups", segments, &[selection]).await?;
        // With failures missing, any group may look new.
        if read.missing.message().is_some() {
            read.parts.clear();
        }
        Ok(read)
    }

    /// Looks back from `end` by the hour, until the sites that fail were healthy. Reads the hours
    /// around that time by the minute.
    pub(super) async fn read_history(
        self,
        end: Minute,
        lasting: &[LastingFailure],
    ) -> Result<RollupParts, ServiceError> {
        const WHAT: &str = "the onset of lasting failures";
        let services =
            ServiceSet::Named(lasting.iter().map(LastingFailure::observer).cloned().collect());
        let sites = without_histograms(select(&[OwnTimes, Gaps], services));
        let last_hour = end / HOUR_MINUTES * HOUR_MINUTES;
        let hours = [last_hour.saturating_sub(HISTORY_MINUTES)..last_hour, last_hour..end]
            .map(|minutes| TimeSegment { minutes, step: HOUR_MINUTES });
        let totals = self
            .read_if_it_fits(WHAT, &hours, &[RollupSelection { names: false, ..sites.clone() }])
            .await?;
        let (lasting, RollupParts { parts, missing, reservations: _reservations, .. }) =
            (lasting.to_vec(), totals);
        let find =
            move || Vec::from_iter(lasting.iter().filter_map(|of| of.last_healthy_step(&parts)));
        let segments = history_segments(&self.reader.compute(find).await?, end);
        let requests = without_histograms(select(&[Requests], ServiceSet::All));
        let mut history = self.read_if_it_fits(WHAT, &segments, &[sites, requests]).await?;
        history.missing.merge(missing);
        Ok(history)
    }
}

/// A fault began late in its last healthy hour, or in the next one.
fn history_segments(healthy: &[Range<Minute>], end: Minute) -> Vec<TimeSegment> {
    let fine = BTreeSet::from_iter(
        healthy.iter().flat_map(|hour| [hour.start, hour.start + HOUR_MINUTES]),
    );
    let mut segments = Vec::<TimeSegment>::new();
    for hour in (fine.first().copied().unwrap_or(end)..end).step_by(HOUR_MINUTES as usize) {
        let step = if fine.contains(&hour) || hour + HOUR_MINUTES > end { 1 } else { HOUR_MINUTES };
        let minutes = hour..end.min(hour + HOUR_MINUTES);
        match segments.last_mut().filter(|last| last.step == step) {
            Some(last) => last.minutes.end = minutes.end,
            None => segments.push(TimeSegment { minutes, step }),
        }
    }
    segments
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_hours_around_an_onset_are_read_by_the_minute() {
        let segments = history_segments(&[60..120, 120..180], 610).into_iter();
        let segments = Vec::from_iter(segments.map(|of| (of.minutes, of.step)));
        assert_eq!(segments, [(60..240, 1), (240..600, 60), (600..610, 1)]);
        assert_eq!(history_segments(&[], 610), []);
    }
}
