//! Says the result in one short sentence, for the engineer on call.

use super::headline::{fit, headline_of};
use super::sentences::{format_ms, format_percent, format_time};
use crate::diagnosis::{Cause, Diagnosis, RequestChange, Symptom};
use crate::thresholds::{NOTICEABLE_MS, NOTICEABLE_RATE, VISIBLE_GROWTH};

/// A cause explains another symptom if it has this share of it.
const OTHER_SYMPTOM_SHARE_MIN: f64 = 0.4;

/// An earlier fault, or the cause of another symptom, is named from this share of the first one's harm on.
const TELLING_HARM_SHARE_MIN: f64 = 0.02;

/// Any other second cause is named from this share on.
const SECOND_HARM_SHARE_MIN: f64 = 0.4;

/// A change that may be chance is only mentioned from this factor on.
const DOUBTFUL_GROWTH_MIN: f64 = 1.25;

/// A smaller share that cannot be placed is not mentioned.
const UNPLACED_SHARE_MIN: f64 = 0.1;

/// A second cause is only named if the verdict stays within this many characters.
const VERDICT_CHARS_MAX: usize = 240;

/// The verdict mentions a service without a cause if it has more than this share of the change.
const UNEXPLAINED_SHARE_MIN: f64 = 0.5;

/// From this rate on, failures that have no onset are all that the verdict says.
const ALWAYS_FAILING_RATE_MIN: f64 = 0.25;

impl Diagnosis {
    /// The result in at most 100 characters, without a full stop.
    pub fn headline(&self) -> String {
        let Some(first) = self.causes.first() else {
            return headline_of(&self.verdict_without_cause());
        };
        let environment = self.overview.environment.as_ref();
        let placed = environment.map(|name| format!("{} (in {name})", first.headline()));
        let wordings = Vec::from_iter(placed.into_iter().chain([first.headline()]));
        let Some(day) = self.compared_day() else { return fit(wordings) };
        let comparisons = [format!("compared with the same time {day}"), format!("against {day}")];
        let compared = wordings.iter().flat_map(|wording| {
            comparisons.iter().map(move |comparison| format!("{wording}, {comparison}"))
        });
        fit(compared.chain(wordings.iter().cloned()))
    }

    /// The first cause and, if there is room, the next independent one. It has no full stop.
    pub fn verdict(&self) -> String {
        let verdict = self.verdict_without_comparison();
        match self.compared_day() {
            Some(day) => format!("{verdict}, compared with the same time {day}"),
            None => verdict,
        }
    }

    /// The day of the baseline, if the diagnosis has chosen an earlier one.
    fn compared_day(&self) -> Option<String> {
        self.overview.compared_days_ago.map(|days| match days {
            1 => "yesterday".to_owned(),
            7 => "last week".to_owned(),
            days => format!("{days} days earlier"),
        })
    }

    fn verdict_without_comparison(&self) -> String {
        let environment = self
            .overview
            .environment
            .as_ref()
            .map(|name| format!(" (in {name})"))
            .unwrap_or_default();
        let Some((first, others)) = self.causes.split_first() else {
            return self.verdict_without_cause() + &environment;
        };
        let window = &self.overview.window;
        let today = window.end.saturating_sub(1);
        let period = match first.minutes.start {
            onset if onset < window.start && !first.is_over => {
                format!(", since {} UTC", format_time(onset, today))
            }
            _ => first.period_clause(today),
        };
        let verdict = format!("{}{period}{environment}{}", first.brief(), first.effect_clause());
        let is_worth_naming = |other: &&Cause| {
            let is_slow_and_failing = matches!(
                (first.about(), other.about()),
                (Symptom::Errors, Symptom::Latency) | (Symptom::Latency, Symptom::Errors)
            );
            let is_peer = !first.is_traced || !other.is_traced;
            // An earlier fault may be what the reader was called for.
            let is_earlier = other.is_over && other.about() == Symptom::Errors;
            // So may one that explains most of another symptom.
            let is_other_symptom = is_slow_and_failing
                && other.service != first.service
                && other.exclusive_share >= OTHER_SYMPTOM_SHARE_MIN;
            let share = if is_earlier || is_other_symptom {
                TELLING_HARM_SHARE_MIN
            } else {
                SECOND_HARM_SHARE_MIN
            };
            other.harm >= share * first.harm
                && other.environment == first.environment
                && (other.namespace == first.namespace || is_peer)
                && (other.service != first.service
                    || other.is_over != first.is_over
                    || is_slow_and_failing)
        };
        let both = others.iter().find(is_worth_naming).map(|second| {
            format!("{verdict}; {}{}", second.wording("").long, second.period_clause(today))
        });
        let both = both.filter(|both| both.chars().count() <= VERDICT_CHARS_MAX);
        both.unwrap_or(verdict) + &self.unexplained_clause()
    }

    /// Says so if most of the change is in a service that no cause is about.
    fn unexplained_clause(&self) -> String {
        let largest = self.changed.breakdown.as_ref().and_then(|of| of.services.first());
        let Some((service, share)) = largest.filter(|(_, share)| *share > UNEXPLAINED_SHARE_MIN)
        else {
            return String::new();
        };
        let is_about = |of: &Cause| [&of.service, &of.caller, &of.callee].contains(&service);
        let is_same_symptom =
            self.causes.first().is_some_and(|of| of.about() == self.changed.about);
        if !is_same_symptom || self.causes.iter().any(is_about) {
            return String::new();
        }
        let ((what, verb), share) = (self.change_words(), format_percent(*share));
        format!("; but {share} of {what} {verb} in {service}, which may only follow from it")
    }

    /// What has changed, and the verb that places it.
    const fn change_words(&self) -> (&'static str, &'static str) {
        match self.changed.about {
            Symptom::Errors => ("the added failures", "began"),
            _ => ("the added time", if self.changed.is_over { "was" } else { "is" }),
        }
    }

    fn verdict_without_cause(&self) -> String {
        if self.overview.is_empty {
            return "there were no requests in this time, nor in the baseline: check the time \
                    range, and that spans arrive"
                .to_owned();
        }
        if let Some(suggestion) = &self.overview.suggestion {
            return suggestion.trim_end_matches('.').to_owned();
        }
        let Some(silence) = &self.overview.silence else { return self.change_without_cause() };
        let stopped =
            format!("all traffic stopped, and no spans have arrived for {} minutes", silence.len());
        match self.changed.before.and(self.changed.now) {
            Some(_) => format!("{stopped}; until then, {}", self.change_without_cause()),
            None => stopped,
        }
    }

    fn change_without_cause(&self) -> String {
        let Some((service, rate)) = &self.overview.always_failing else {
            return self.compare_without_cause();
        };
        let calls = format!("{} of the calls to {service}", format_percent(*rate));
        match *rate >= ALWAYS_FAILING_RATE_MIN && self.changed.now.is_some() {
            true => format!("{calls} fail, and no earlier time was healthy"),
            false => {
                format!("{}; {calls} have been failing all along", self.compare_without_cause())
            }
        }
    }

    fn compare_without_cause(&self) -> String {
        let RequestChange { about, quantile, before, now, .. } = self.changed;
        let Some(now) = now else { return "there were no requests in this time".to_owned() };
        let Some(before) = before else {
            return "there were no earlier requests to compare with".to_owned();
        };
        if self.overview.about == Some(Symptom::Traffic) {
            return "no service has lost traffic".to_owned();
        }
        let (figure, [from, to], noticeable) = match about {
            Symptom::Errors => (
                "the share of failed requests".to_owned(),
                [before, now].map(format_percent),
                NOTICEABLE_RATE,
            ),
            _ => (
                format!("p{}", (quantile * 1e6).round() / 1e4),
                [before, now].map(format_ms),
                NOTICEABLE_MS,
            ),
        };
        if from == to {
            return format!("nothing got worse: {figure} stayed at {to}");
        }
        let change = format!("{figure} went from {from} to {to}{}", self.change_period());
        let growth = if self.changed.is_significant { VISIBLE_GROWTH } else { DOUBTFUL_GROWTH_MIN };
        if now <= f64::max(before * growth, before + noticeable) && !self.has_first_failures() {
            return format!("nothing got worse: {change}");
        }
        let doubt = if self.changed.is_significant { "" } else { ", which may be chance" };
        format!("no single cause: {change}{doubt}; {}", self.place_change())
    }

    fn has_first_failures(&self) -> bool {
        let RequestChange { about, before, now, .. } = self.changed;
        about == Symptom::Errors && before == Some(0.0) && now > Some(0.0)
    }

    /// The minutes of the change, unless they are those that were asked about.
    fn change_period(&self) -> String {
        let (window, minutes) = (&self.overview.window, &self.changed.minutes);
        let start = format_time(minutes.start, window.end.saturating_sub(1));
        if self.changed.is_over || self.overview.silence.is_some() {
            format!(" between {start} and {} UTC", format_time(minutes.end, minutes.start))
        } else if minutes.start != window.start {
            format!(" since {start} UTC")
        } else {
            String::new()
        }
    }

    /// Where most of the change is, and how much of it cannot be placed.
    fn place_change(&self) -> String {
        let (what, verb) = self.change_words();
        let breakdown = self.changed.breakdown.clone().unwrap_or_default();
        let mut services = breakdown.services.iter().take(2);
        let Some((first, share)) = services.next() else {
            return format!("{what} cannot be placed in any service");
        };
        let mut text = format!("{} of {what} {verb} in {first}", format_percent(*share));
        text.extend(
            services.map(|(name, share)| format!(", {} in {name}", format_percent(*share))),
        );
        if breakdown.unplaced >= UNPLACED_SHARE_MIN {
            text += &format!(", and {} cannot be placed", format_percent(breakdown.unplaced));
        }
        text
    }
}
