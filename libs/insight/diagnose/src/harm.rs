//! The one scale of harm, on which a failed request counts as 1. Diagnoses, incidents and the health of
//! services are all ordered by it, and incidents page by it.

use crate::diagnosis::{Cause, CauseKind, CauseUnit, Symptom, UserEffect, UserImpact};
use crate::stats::ratio;
use crate::thresholds::{
    HALF_FAILURE_LAG_MS, HALF_FAILURE_MS, INDIRECT_HARM, OUTAGE_REMAINING_MAX, UNHEALTHY_RATE,
};

/// The harm if so many requests take `added_ms` longer in all.
pub fn delay_harm(requests: f64, added_ms: f64) -> f64 {
    added_ms / (ratio(added_ms, requests) + HALF_FAILURE_MS)
}

/// The harm if so many messages wait `added_ms` longer in all.
pub fn lag_harm(messages: f64, added_ms: f64) -> f64 {
    added_ms / (ratio(added_ms, messages) + HALF_FAILURE_LAG_MS)
}

/// The harm for each request of the users who suffer most: those of an endpoint, or a cohort. It says what
/// they notice, whatever the cause: calls that hang may make requests fail, and retries make them slow.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct UserHarm {
    pub failures: f64,
    pub delays: f64,
}

impl UserHarm {
    pub const fn new(symptom: Symptom, amount: f64) -> UserHarm {
        match symptom {
            Symptom::Errors => UserHarm { failures: amount, delays: 0.0 },
            Symptom::Latency | Symptom::Traffic | Symptom::Tokens => {
                UserHarm { failures: 0.0, delays: amount }
            }
        }
    }

    /// The part that shows as this symptom.
    pub const fn of(self, symptom: Symptom) -> f64 {
        match symptom {
            Symptom::Errors => self.failures,
            Symptom::Latency | Symptom::Traffic | Symptom::Tokens => self.delays,
        }
    }

    /// The higher of each part.
    #[must_use]
    pub const fn max(self, other: UserHarm) -> UserHarm {
        UserHarm {
            failures: self.failures.max(other.failures),
            delays: self.delays.max(other.delays),
        }
    }
}

/// The key by which causes, incidents and services are sorted. The greatest comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct HarmSortKey(u64);

impl HarmSortKey {
    /// From all harm in some time. Keys are only comparable if their times are equally long.
    pub fn new(harm: f64) -> HarmSortKey {
        // Positive floats are ordered like their bits.
        HarmSortKey(if harm > 0.0 { harm.to_bits() } else { 0 })
    }
}

impl UserImpact {
    fn harm(&self) -> UserHarm {
        match self.effect {
            UserEffect::Failed => UserHarm::new(Symptom::Errors, self.share),
            UserEffect::Rejected => UserHarm::new(Symptom::Errors, INDIRECT_HARM * self.share),
            UserEffect::Slow { usual_ms, ms, .. } => UserHarm::new(
                Symptom::Latency,
                self.share * delay_harm(1.0, (ms - usual_ms).max(0.0)),
            ),
        }
    }
}

impl Cause {
    /// Whether nearly all visits or messages have stopped.
    pub fn has_stopped(&self) -> bool {
        self.unit == CauseUnit::PerMinute && self.each.1 <= OUTAGE_REMAINING_MAX * self.each.0
    }

    /// Lost traffic is none, because only history tells an outage from a quiet hour.
    pub fn harm_to_users(&self) -> UserHarm {
        let own = match (self.kind, self.unit) {
            (CauseKind::Traffic, _) => return UserHarm::default(),
            (CauseKind::Queue, CauseUnit::Ms) => lag_harm(1.0, self.each.1),
            (CauseKind::Queue, _) => f64::from(u8::from(self.has_stopped())),
            _ => self.extent.harm.per_endpoint_request.max(self.harm_to_cohort()),
        };
        let impact = self.impact.as_ref().map(UserImpact::harm).unwrap_or_default();
        UserHarm::new(self.about(), own).max(impact)
    }

    /// The same, but where the endpoints are unknown, the worst is assumed: that one of them depends on it.
    pub fn possible_harm(&self) -> UserHarm {
        let added = (self.each.1 - self.each.0).max(0.0);
        let assumed = match (self.kind, self.unit) {
            _ if self.extent.has_endpoints => 0.0,
            (CauseKind::Error, _) => added,
            (CauseKind::OwnTime | CauseKind::Call | CauseKind::Wait, CauseUnit::Ms) => {
                delay_harm(1.0, added)
            }
            (CauseKind::MoreCalls, _) => self.extent.harm.per_request,
            _ => 0.0,
        };
        self.harm_to_users().max(UserHarm::new(self.about(), assumed))
    }

    /// The harm for each request of a slow cohort, if the evidence shows one. The same users then wait every
    /// time, which the mean of their endpoint hides. Otherwise 0.
    pub fn harm_to_cohort(&self) -> f64 {
        let Some((before_ms, now_ms)) = self.found.cohort.as_ref().map(|of| of.request_ms) else {
            return 0.0;
        };
        let harm = delay_harm(1.0, (now_ms - before_ms).max(0.0));
        // A host or a version serves all users in turn.
        let is_shared = self.found.only.iter().all(|of| of.attribute.starts_with("resource."));
        // So few requests would not even count if they failed.
        let is_rare = self.extent.harm.per_endpoint_request <= UNHEALTHY_RATE * harm;
        if is_shared || is_rare { 0.0 } else { harm }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diagnosis::HarmLevel;
    use crate::evidence::findings::SlowCohort;
    use crate::evidence::{AttributeOwner, DistinguishingAttribute};

    /// This share of the requests takes 2 s longer.
    fn slow(share: f64, attribute: Option<&str>) -> Cause {
        let mut cause = Cause::new(CauseKind::Call, "db".into());
        let harm = delay_harm(share, share * 2_000.0);
        cause.extent.harm =
            HarmLevel { per_minute: 100.0 * harm, per_request: harm, per_endpoint_request: harm };
        let (each, request_ms) = ((5.0, 2_005.0), (50.0, 2_050.0));
        cause.found.cohort = attribute.map(|_| SlowCohort { share, each, request_ms });
        cause.found.only.extend(attribute.map(|attribute| DistinguishingAttribute {
            attribute: attribute.to_owned(),
            value: "7".to_owned(),
            lift: 1.0,
            on: AttributeOwner::Trace,
            service: "web".into(),
            frequency: None,
        }));
        cause
    }

    #[test]
    fn a_slow_cohort_is_judged_by_its_own_requests() {
        for (share, attribute, expected) in [
            (0.04, Some("span.customer.id"), 0.5),
            (0.04, Some("resource.host.name"), 0.02),
            (0.04, None, 0.02),
            (0.004, Some("span.customer.id"), 0.002),
        ] {
            let UserHarm { failures, delays } = slow(share, attribute).harm_to_users();
            assert!(failures == 0.0 && (delays - expected).abs() < 1e-9, "{attribute:?}: {delays}");
        }
    }

    #[test]
    fn urgency_follows_harm() {
        let keys = [f64::NAN, 0.001, 0.5, 3.0, 1e9].map(HarmSortKey::new);
        assert!(keys.is_sorted_by(|a, b| a < b) && HarmSortKey::new(-1.0) == keys[0]);
    }
}
