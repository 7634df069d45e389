//! Decides whether a release uses far more tokens of language models than the version before it.

use std::ops::Range;

use clew_api::changes::ComparedUsage;
use clew_api::llm_usage::VersionUsage;
use clew_rollup::Minute;

use super::releases::ServiceRelease;
use crate::diagnosis::{
    Cause, CauseKind, CauseUnit, Diagnosis, RequestChange, RequestOverview, Symptom,
};

/// The tokens per request must grow by this factor, and by so many standard errors.
const GROWTH_MIN: f64 = 2.0;
const DEVIATIONS_MIN: f64 = 3.0;

/// Each version needs this many requests.
const REQUESTS_MIN: u64 = 20;

/// A version is gone if others have served all requests for this long. A pause of the service says nothing.
const GONE_MINUTES: u32 = 5;

pub fn has_more_tokens(ComparedUsage { old, new }: &ComparedUsage) -> bool {
    // This bounds the sum of squares by the largest call, so a few huge prompts prove nothing.
    let variance = |of: &VersionUsage| {
        let calls_per_request = (of.usage.calls as f64 / of.requests as f64).max(1.0);
        of.call_tokens_max as f64 * calls_per_request * of.tokens_per_request() / of.requests as f64
    };
    let (before, now) = (old.tokens_per_request(), new.tokens_per_request());
    old.requests.min(new.requests) >= REQUESTS_MIN
        && before > 0.0
        && now >= GROWTH_MIN * before
        && now - before >= DEVIATIONS_MIN * (variance(old) + variance(new)).sqrt()
}

impl Cause {
    /// A release that [has more tokens](has_more_tokens), seen from the minute `end`. It harms no user.
    /// `calls` is TraceQL for its requests with their calls.
    pub fn more_tokens(
        release: ServiceRelease,
        usage: &ComparedUsage,
        calls: String,
        end: Minute,
    ) -> Cause {
        let mut cause = Cause {
            namespace: release.service.namespace.clone(),
            environment: release.service.environment.clone(),
            minutes: release.minutes.clone(),
            normal_minutes: release.previous_minutes.clone(),
            is_over: release.share == 0.0 && release.minutes.end + GONE_MINUTES <= end,
            each: (usage.old.tokens_per_request(), usage.new.tokens_per_request()),
            unit: CauseUnit::Tokens,
            ..Cause::new(CauseKind::MoreTokens, release.service.name.clone())
        };
        cause.extent.bad_minutes = release.minutes.clone().collect();
        (cause.extent.requests, cause.found.query) = (usage.new.requests as f64, calls);
        Cause { release: Some(release), ..cause }
    }
}

impl Diagnosis {
    /// One that has only this cause, and says nothing about latency and errors.
    pub fn of_cause(cause: Cause, window: Range<Minute>) -> Diagnosis {
        let changed = RequestChange {
            about: Symptom::Tokens,
            minutes: cause.minutes.clone(),
            quantile: 0.0,
            before: Some(cause.each.0),
            now: Some(cause.each.1),
            requests: cause.requests_hit(),
            is_significant: true,
            is_over: cause.is_over,
            breakdown: None,
        };
        let overview = RequestOverview { window, ..RequestOverview::default() };
        Diagnosis { changed, causes: vec![cause], explained: 1.0, overview }
    }
}

#[cfg(test)]
mod tests {
    use clew_api::llm_usage::LlmUsage;

    use super::*;

    #[test]
    fn only_a_clear_doubling_counts() {
        let version = |requests, each: u64, outlier: u64| VersionUsage {
            usage: LlmUsage {
                calls: requests,
                tokens: requests * each + outlier,
                ..LlmUsage::default()
            },
            requests,
            call_tokens_max: each + outlier,
        };
        let old = version(200, 500, 0);
        for (new, expected) in [
            (version(200, 1_100, 0), true),
            (version(25, 10_000, 0), true),
            (version(2_000, 900, 0), false),
            (version(10, 10_000, 0), false),
            (version(200, 500, 900_000), false),
        ] {
            assert_eq!(has_more_tokens(&ComparedUsage { old, new }), expected, "{new:?}");
        }
        assert!(!has_more_tokens(&ComparedUsage { old: VersionUsage::default(), new: old }));
    }
}
