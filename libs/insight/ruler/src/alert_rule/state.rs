//! The alerts of one rule, and how an evaluation changes them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use clew_api::alert_rules::{AlertRuleReport, AlertRuleState, RuleAlert};
use clew_model::inject_bug;
use clew_rollup::Minute;

use super::definition::AlertRule;

/// Maximum number of alerts of a rule.
pub(super) const ALERTS_MAX: usize = 100;

/// A hash of the labels of a series. Unlike these, it may be stored in the catalog.
pub(super) type SeriesId = u64;

/// The ID of the alert for no data.
pub(super) const NO_DATA: SeriesId = 0;

/// What the query of a rule returns for one minute.
#[derive(Debug, Default)]
pub(super) struct RuleResult {
    pub(super) alerts: BTreeMap<SeriesId, RuleAlert>,
    /// Why there may be further alerts.
    pub(super) problem: Option<String>,
}

impl RuleResult {
    pub(super) fn failed(problem: String) -> RuleResult {
        RuleResult { alerts: BTreeMap::new(), problem: Some(problem) }
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct RuleState {
    /// The version of the rule that was last evaluated, and the minute at which its window ended.
    pub(super) evaluated: Option<(Arc<AlertRule>, Minute)>,
    pub(super) alerts: BTreeMap<SeriesId, RuleAlert>,
    /// The problem of the last evaluation, and since when all have had one.
    pub(super) problem: Option<(String, Minute)>,
    /// The series of the complete evaluations that `for` still looks back on.
    pub(super) history: BTreeMap<Minute, BTreeSet<SeriesId>>,
    /// How long the last evaluation took.
    pub(super) took: Duration,
}

impl RuleState {
    /// Takes the result of an evaluation. One with a problem ends no alert.
    pub(super) fn apply(&mut self, RuleResult { alerts, problem }: RuleResult, minute: Minute) {
        let since = self.problem.as_ref().map_or(minute, |(_, since)| *since);
        self.problem = problem.map(|problem| (problem, since));
        let is_complete = self.problem.is_none();
        inject_bug!("bug::partial_result_resolves", let is_complete = true);
        if is_complete {
            self.alerts = alerts;
            return;
        }
        for (id, mut alert) in alerts {
            let known = self.alerts.get(&id);
            alert.firing |= known.is_some_and(|known| known.firing);
            if known.is_some() || self.alerts.len() < ALERTS_MAX {
                self.alerts.insert(id, alert);
            }
        }
    }

    pub(super) fn to_report(&self, name: &str, rule: &AlertRule) -> AlertRuleReport {
        let mut alerts = Vec::from_iter(self.alerts.values().cloned());
        alerts.sort_by(|a, b| (!a.firing, &a.labels).cmp(&(!b.firing, &b.labels)));
        let state = match alerts.first() {
            Some(alert) if alert.firing => AlertRuleState::Firing,
            _ if self.problem.is_some() => AlertRuleState::Unknown,
            Some(_) => AlertRuleState::Pending,
            None => AlertRuleState::Inactive,
        };
        AlertRuleReport {
            name: name.to_owned(),
            definition: rule.definition.clone(),
            state,
            problem: self.problem.as_ref().map(|(problem, _)| problem.clone()),
            alerts,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn result(alerts: impl IntoIterator<Item = (SeriesId, bool)>, is_partial: bool) -> RuleResult {
        let alert = |firing| RuleAlert {
            labels: BTreeMap::new(),
            value: Some(1.0),
            firing,
            since: String::new(),
            traces: Vec::new(),
        };
        let alerts = alerts.into_iter().map(|(id, firing)| (id, alert(firing))).collect();
        RuleResult { alerts, problem: is_partial.then(|| "shard 1: no leader".to_owned()) }
    }

    #[test]
    fn only_a_complete_evaluation_ends_an_alert() {
        let mut state = RuleState::default();
        for (minute, alerts, is_partial, firing, failing_since) in [
            (1, vec![(1, true), (2, false)], false, vec![1], None),
            (2, vec![], true, vec![1], Some(2)),
            (3, vec![(1, false), (3, true)], true, vec![1, 3], Some(2)),
            (4, vec![(3, true)], false, vec![3], None),
        ] {
            state.apply(result(alerts, is_partial), minute);
            let found = state.alerts.iter().filter(|(_, alert)| alert.firing).map(|(id, _)| *id);
            assert_eq!(Vec::from_iter(found), firing, "{minute}");
            assert_eq!(state.problem.as_ref().map(|(_, since)| *since), failing_since);
        }
    }

    #[test]
    fn alerts_that_cannot_end_do_not_pile_up() {
        let mut state = RuleState::default();
        for first in [100, 0, 200] {
            state.apply(result((first..first + 60).map(|id| (id, true)), true), 1);
        }
        assert_eq!(state.alerts.len(), ALERTS_MAX);
        assert!((100..160).all(|id| state.alerts.contains_key(&id)));
    }
}
