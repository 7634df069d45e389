//! The figures of a cause that are counted by their own queries. Rollups know whole minutes, and nothing of
//! exceptions. Only spans tell the second at which a fault began, and how many failures have one reason.

use std::ops::Range;

use clew_api::ScopeQuery;
use clew_api::figure::LinkedCount;
use clew_rollup::Minute;

use crate::diagnosis::{AffectedRequests, Cause, CauseUnit};
use crate::stats::{ratio, to_count, to_f64};
use crate::thresholds::{DRASTIC_TRACES_MIN, SIGNIFICANCE};

/// The spans and requests of a cause. They have no counts until the caller has run their queries.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct CauseFigures {
    pub spans: Option<LinkedCount>,
    /// For each distinguishing attribute and value, the query for the affected spans that go with it.
    pub(crate) values: Vec<(String, String, String)>,
    /// The requests that a headline is about, and those of them that this cause harms.
    pub requests: Option<LinkedCount>,
    pub harmed_requests: Option<LinkedCount>,
    /// The failures that rollups found beyond the usual ones, whatever their reason.
    pub(crate) added_failures: f64,
}

/// A figure that has not been counted.
pub(crate) fn uncounted(q: String, minutes: &Range<Minute>) -> LinkedCount {
    let [start, end] = [minutes.start, minutes.end].map(|minute| u64::from(minute) * 60);
    LinkedCount { count: None, q, scope: ScopeQuery::default(), start, end }
}

fn count_of(figure: &Option<LinkedCount>) -> Option<f64> {
    figure.as_ref()?.count.map(to_f64)
}

/// The share of bad requests without those before and after a fault, if chance cannot explain how many
/// of those went well. Each pair has all requests and the bad ones.
fn share_without((all, bad): (f64, f64), (outside, bad_outside): (f64, f64)) -> Option<f64> {
    let share = ratio(bad - bad_outside, all - outside).min(1.0);
    let chance = (1.0 - share).powf((outside - bad_outside).max(0.0));
    (bad - bad_outside >= DRASTIC_TRACES_MIN && chance <= SIGNIFICANCE).then_some(share)
}

impl AffectedRequests {
    /// Leaves out the requests outside of `seconds`, whose number and bad part are given.
    pub fn limit_to(&mut self, seconds: &Range<u64>, outside: (f64, f64)) {
        let (Some(all), Some(bad)) = (count_of(&self.spans), count_of(&self.bad_spans)) else {
            return;
        };
        let Some(share) = share_without((all, bad), outside) else { return };
        let counts = [all - outside.0, bad - outside.1].map(to_count);
        (self.now, self.requests) = (share, counts[0]);
        self.failed = self.failed.and(Some(counts[1]));
        for (figure, count) in self.spans.iter_mut().chain(&mut self.bad_spans).zip(counts) {
            (figure.count, figure.start, figure.end) = (Some(count), seconds.start, seconds.end);
        }
    }
}

impl CauseFigures {
    /// Sets the requests of a headline from their counts, in all and outside of `seconds`.
    pub fn set_requests(
        &mut self,
        figures: [LinkedCount; 2],
        seconds: &Range<u64>,
        outside: (f64, f64),
    ) {
        let [mut all, mut bad] = figures;
        let counts = (to_f64(all.count.unwrap_or(0)), to_f64(bad.count.unwrap_or(0)));
        if share_without(counts, outside).is_some() {
            for (figure, count) in
                [(&mut all, counts.0 - outside.0), (&mut bad, counts.1 - outside.1)]
            {
                figure.count = Some(to_count(count));
                (figure.start, figure.end) = (seconds.start, seconds.end);
            }
        }
        (self.requests, self.harmed_requests) = (Some(all), Some(bad));
    }

    /// The share of requests that the cause affects. `None` if they were not counted.
    pub(super) fn harmed_share(&self) -> Option<f64> {
        Some(ratio(count_of(&self.harmed_requests)?, count_of(&self.requests)?).min(1.0))
    }

    /// The share of the added failures that has the reason which the cause names.
    pub(super) fn reason_share(&self) -> f64 {
        let known = count_of(&self.spans).filter(|count| *count > 0.0 && self.added_failures > 0.0);
        known.map_or(1.0, |count| (count / self.added_failures).min(1.0))
    }
}

impl Cause {
    /// How many of the first steps are before a fault: the most likely point at which counts have risen
    /// from their `usual` mean to their `present` one. If there are usually none, it is the first count.
    pub fn steps_before_onset(
        counts: impl Iterator<Item = f64>,
        usual: f64,
        present: f64,
    ) -> usize {
        if usual >= present {
            return 0;
        }
        // Up to this count, a step is likelier with the usual mean.
        let limit = if usual > 0.0 { (present - usual) / (present / usual).ln() } else { 0.0 };
        let (mut excess, mut least) = (0.0, (0.0, 0));
        for (at, count) in counts.enumerate() {
            excess += count - limit;
            if excess <= least.0 {
                least = (excess, at + 1);
            }
        }
        least.1
    }

    /// The affected spans. `None` without evidence, and if they turned out not to exist.
    pub fn affected_spans(&self) -> Option<LinkedCount> {
        let query = Some(&self.found.query).filter(|query| !query.is_empty());
        let whole = || Some(self.figure(query?.clone(), &self.minutes));
        self.found.figures.spans.clone().or_else(whole).filter(|spans| spans.count != Some(0))
    }

    /// The affected spans that go with a distinguishing value.
    pub(crate) fn spans_with(&self, attribute: &str, value: &str) -> Option<LinkedCount> {
        let values = &self.found.figures.values;
        let (.., q) = values.iter().find(|of| of.0 == attribute && of.1 == value)?;
        Some(LinkedCount { count: None, q: q.clone(), ..self.affected_spans()? })
    }

    /// Its filter tells services of one name apart, so the scope only keeps the viewer in the environment.
    pub(crate) fn figure(&self, q: String, minutes: &Range<Minute>) -> LinkedCount {
        let is_within = !self.environment.is_empty()
            && !self.ambiguous.is_empty()
            && self.ambiguous.iter().all(|of| of.environment == self.environment);
        let environment = is_within.then(|| self.environment.to_string());
        LinkedCount { scope: ScopeQuery { environment, namespace: None }, ..uncounted(q, minutes) }
    }

    /// Leaves the visits or calls before and after the fault out of the failure rates of its site.
    /// `outside` of `all` are those.
    pub fn limit_rates(&mut self, all: f64, outside: f64) {
        let (before, now) = self.each;
        let share = share_without((all, now * all), (outside, before * outside));
        let Some(share) = share.filter(|_| self.unit == CauseUnit::Rate) else { return };
        self.each.1 = share;
        self.site_share = (self.site_share * ratio(all, all - outside)).min(1.0);
        // Requests that have no query are those of the site.
        let unqueried = self.affected.as_mut().filter(|of| of.spans.is_none());
        if let Some(affected) = unqueried.filter(|of| of.figure.unit() == CauseUnit::Rate) {
            let requests = to_f64(affected.requests) * ratio(all - outside, all);
            affected.now = (affected.now * ratio(share, now)).min(1.0);
            affected.requests = to_count(requests).max(affected.failed.unwrap_or(0));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_begins_with_its_first_span_or_where_the_count_rises() {
        let before = |counts: &[f64], usual, present| {
            Cause::steps_before_onset(counts.iter().copied(), usual, present)
        };
        assert_eq!(before(&[0.0, 0.0, 1.0, 0.0, 0.0, 0.0, 9.0], 0.0, 5.0), 2);
        assert_eq!(before(&[1.0, 0.0, 2.0, 1.0, 9.0, 11.0], 1.0, 10.0), 4);
        assert_eq!(before(&[9.0, 0.0, 11.0], 1.0, 10.0), 0);
        assert_eq!(before(&[0.0, 0.0, 1.0], 1.0, 1.0), 0);
    }

    #[test]
    fn a_share_leaves_out_the_time_before_the_onset_unless_that_may_be_chance() {
        assert_eq!(share_without((100.0, 86.0), (14.0, 0.0)), Some(1.0));
        assert_eq!(share_without((31.0, 30.0), (1.0, 0.0)), Some(1.0));
        assert_eq!(share_without((300.0, 60.0), (4.0, 0.0)), None);
        assert_eq!(share_without((20.0, 1.0), (19.0, 0.0)), None);
    }
}
