//! Tracks when alerts started and ended, and encodes them for Alertmanager's API.

use std::collections::BTreeMap;

use clew_model::UnixNanos;
use serde_json::Value;

use crate::notify::alert::{AlertLabels, AlertState};

/// The alerts of a tenant that are firing or were resolved lately.
#[derive(Debug, Default)]
pub(super) struct AlertStates(BTreeMap<AlertLabels, AlertState>);

impl AlertStates {
    /// Takes the result of an evaluation: the alerts that fire, with their annotations. All others
    /// are resolved.
    pub(super) fn update(&mut self, firing: BTreeMap<AlertLabels, Value>, now: UnixNanos) {
        self.0.retain(|labels, state| {
            if firing.contains_key(labels) {
                // An alert that fires again after it was resolved is a new alert.
                return state.resolved_at.is_none();
            }
            state.resolved_at.get_or_insert(now);
            state.is_repeated(now)
        });
        for (labels, annotations) in firing {
            let starts_at = self.0.get(&labels).map_or(now, |state| state.starts_at);
            self.0.insert(labels, AlertState { starts_at, resolved_at: None, annotations });
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The body for `POST /api/v2/alerts`. `link` names the annotation with the page of an alert.
    pub(super) fn to_json(&self, link: &str, now: UnixNanos) -> Value {
        self.0.iter().map(|(labels, state)| state.to_json(labels, link, now)).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn alerts_keep_their_times_and_their_end_is_repeated_for_five_minutes() {
        let mut states = AlertStates::default();
        for (minute, is_firing, expected) in [
            (1, true, Some((1, 6))),
            (2, true, Some((1, 7))),
            (3, false, Some((1, 3))),
            (4, true, Some((4, 9))),
            (6, false, Some((4, 6))),
            (11, false, Some((4, 6))),
            (12, false, None),
        ] {
            let now = UnixNanos::from_seconds(minute * 60);
            let labels = AlertLabels::from([("slo".to_owned(), "a".to_owned())]);
            let firing = is_firing.then(|| (labels, json!({"summary": "b"})));
            states.update(firing.into_iter().collect(), now);
            let time = |minute: u32| format!("1970-01-01T00:{minute:02}:00Z");
            let expected = expected.map(|(start, end)| {
                json!({"labels": {"slo": "a"}, "annotations": {"summary": "b"},
                       "startsAt": time(start), "endsAt": time(end)})
            });
            assert_eq!(
                states.to_json("link", now),
                expected.into_iter().collect::<Value>(),
                "{minute}"
            );
        }
    }
}
