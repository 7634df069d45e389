//! The sampling rules of all tenants, and those that apply to one.

use std::sync::Arc;
use std::time::Duration;

use clew_model::TenantId;

use crate::keep_ratio::KeepRatio;
use crate::order::{RuleWarning, check_order};
use crate::rule::{FAILED_TRACES, SamplingRule, SamplingRuleError, format_age};

/// The maximum number of rules.
pub const RULES_MAX: usize = 1_000;

/// The sampling rules of all tenants.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct SamplingRuleSet {
    /// In the order in which they apply.
    rules: Vec<Arc<SamplingRule>>,
    /// The number of leading rules that name no tenant, but also apply to tenants with rules of
    /// their own.
    shared: usize,
    warnings: Vec<RuleWarning>,
}

/// The rules of a tenant, in order.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct TenantSamplingRules(Vec<Arc<SamplingRule>>);

impl SamplingRuleSet {
    /// Parses one rule from each text. A `keep all` that would have no effect in its position is
    /// moved to the front, with a [warning](SamplingRuleSet::warnings).
    ///
    /// # Errors
    /// [`SamplingRuleError`] for the first text that is not a rule, and for a rule that never
    /// applies.
    pub fn parse<T: AsRef<str>>(texts: &[T]) -> Result<SamplingRuleSet, SamplingRuleError> {
        if texts.len() > RULES_MAX {
            return Err(SamplingRuleError::TooMany { count: texts.len(), limit: RULES_MAX });
        }
        let rules = texts.iter().map(|text| SamplingRule::parse(text.as_ref()).map(Arc::new));
        let rules: Vec<Arc<SamplingRule>> = rules.collect::<Result<_, _>>()?;
        let (mut shared, mut exceptions, mut others) = (Vec::new(), Vec::new(), Vec::new());
        let mut warnings = Vec::new();
        for (at, rule) in rules.iter().enumerate() {
            let warning = check_order(&rules, at);
            let front = match warning {
                Some(RuleWarning::WithoutTenant { .. }) => Some(&mut shared),
                Some(RuleWarning::Misplaced { .. }) => Some(&mut exceptions),
                Some(RuleWarning::Redundant { .. }) | None => None,
            };
            warnings.extend(warning);
            if let Some(front) = front {
                // It cannot bring back what was removed at a lower age.
                let mut exception = SamplingRule::clone(rule);
                exception.after = Duration::ZERO;
                front.push(Arc::new(exception));
                continue;
            }
            let hides = |earlier: &&Arc<SamplingRule>| {
                earlier.tenant == rule.tenant && earlier.after <= rule.after && earlier.covers(rule)
            };
            if let Some(earlier) = rules.iter().take(at).find(hides) {
                let (rule, earlier) = (rule.text().to_owned(), earlier.text().to_owned());
                return Err(SamplingRuleError::Hidden { rule, earlier });
            }
            others.push(Arc::clone(rule));
        }
        Ok(SamplingRuleSet {
            shared: shared.len(),
            rules: [shared, exceptions, others].concat(),
            warnings,
        })
    }

    pub fn warnings(&self) -> &[RuleWarning] {
        &self.warnings
    }

    /// The rules that name the tenant or, if there are none, those that name no tenant.
    pub fn for_tenant(&self, tenant: &TenantId) -> TenantSamplingRules {
        let TenantSamplingRules(named) = self.declared_for(Some(tenant));
        if named.is_empty() {
            return self.declared_for(None);
        }
        TenantSamplingRules(self.rules.iter().take(self.shared).cloned().chain(named).collect())
    }

    /// The rules that name exactly this tenant; for `None`, those that name no tenant.
    pub fn declared_for(&self, tenant: Option<&TenantId>) -> TenantSamplingRules {
        let rules = self.rules.iter().filter(|rule| rule.tenant.as_ref() == tenant);
        TenantSamplingRules(rules.cloned().collect())
    }

    /// The tenants that have rules of their own.
    pub fn tenants(&self) -> Vec<TenantId> {
        let mut tenants: Vec<_> =
            self.rules.iter().filter_map(|rule| rule.tenant.clone()).collect();
        tenants.sort();
        tenants.dedup();
        tenants
    }

    /// The rule that drops traces at the lowest age.
    pub fn earliest_dropping_rule(&self) -> Option<&SamplingRule> {
        let rules = self.rules.iter().filter(|rule| rule.removes());
        rules.min_by_key(|rule| rule.after).map(Arc::as_ref)
    }

    /// Whether the rules can work if all parts of a trace arrive within `horizon`.
    ///
    /// # Errors
    /// [`SamplingRuleError::Early`], and [`SamplingRuleError::NoBudget`] if they need a budget that
    /// is not there.
    pub fn check(&self, horizon: Duration, has_budget: bool) -> Result<(), SamplingRuleError> {
        let least = horizon.saturating_mul(2);
        if let Some(rule) = self.earliest_dropping_rule().filter(|rule| rule.after < least) {
            return Err(SamplingRuleError::Early {
                rule: rule.text().to_owned(),
                least: format_age(least),
            });
        }
        match self.rules.iter().find(|rule| rule.is_budgeted && !has_budget) {
            Some(rule) => Err(SamplingRuleError::NoBudget { rule: rule.text().to_owned() }),
            None => Ok(()),
        }
    }

    /// All rules, in the order in which they apply.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<SamplingRule>> {
        self.rules.iter()
    }

    pub fn is_empty(&self) -> bool {
        self.rules.is_empty()
    }
}

impl TenantSamplingRules {
    /// Whether a rule can depend on events, and so on log records.
    pub fn reads_events(&self) -> bool {
        self.iter().filter_map(|rule| rule.when.as_ref()).any(|query| query.reads_events())
    }

    pub fn iter(&self) -> impl Iterator<Item = &Arc<SamplingRule>> {
        self.0.iter()
    }

    pub fn get(&self, number: usize) -> Option<&SamplingRule> {
        self.0.get(number).map(Arc::as_ref)
    }

    /// The ages at which traces are removed, ascending.
    pub fn ages(&self) -> Vec<Duration> {
        let removing = self.0.iter().filter(|rule| rule.removes());
        let mut ages: Vec<Duration> = removing.map(|rule| rule.after).collect();
        ages.sort_unstable();
        ages.dedup();
        ages
    }

    /// The index of the first rule that applies to a trace of that age. `matches` gets the index
    /// and query of a rule, and returns whether the trace matches it.
    ///
    /// # Errors
    /// Those of `matches`.
    pub fn first_match<E>(
        &self,
        age: Duration,
        has_errors: bool,
        mut matches: impl FnMut(usize, &clew_traceql::Query) -> Result<bool, E>,
    ) -> Result<Option<usize>, E> {
        for (at, rule) in self.0.iter().enumerate().filter(|(_, rule)| rule.after <= age) {
            let applies = match &rule.when {
                _ if has_errors && rule.excepts_errors => false,
                None => true,
                Some(query) => matches(at, query)?,
            };
            if applies {
                return Ok(Some(at));
            }
        }
        Ok(None)
    }

    /// Whether no trace with a failed span can be removed, whatever else is in it.
    pub fn keeps_failed_traces(&self) -> bool {
        let failed = clew_traceql::parse(FAILED_TRACES).ok();
        self.ages().into_iter().all(|age| {
            let mut rules = self.iter().filter(|rule| rule.after <= age && !rule.excepts_errors);
            let deciding =
                rules.find(|rule| rule.removes() || rule.when.is_none() || rule.when == failed);
            deciding.is_none_or(|rule| !rule.removes())
        })
    }

    /// The rules that would no longer apply if `others` took the place of these.
    pub fn missing_from(&self, others: &TenantSamplingRules) -> Vec<&SamplingRule> {
        let effect = |rule: &SamplingRule| {
            (rule.keep_ratio, rule.is_budgeted, rule.after, rule.excepts_errors)
        };
        let stays = |rule: &SamplingRule| {
            others.iter().any(|other| effect(other) == effect(rule) && other.when == rule.when)
        };
        self.0.iter().map(Arc::as_ref).filter(|rule| !stays(rule)).collect()
    }

    /// The keep ratio of the rule with this index; everything is kept without a rule.
    pub fn keep_ratio(&self, rule: Option<usize>) -> KeepRatio {
        rule.and_then(|at| self.0.get(at)).map_or(KeepRatio::ALL, |rule| rule.keep_ratio)
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use clew_model::TraceId;
    use proptest::prelude::*;

    use super::*;
    use crate::{TraceHash, WholeTraceFacts, evaluate};

    const EXAMPLE: [&str; 5] = [
        "keep all when { status = error }",
        "keep all when { trace:duration > 2s }",
        "keep 1% after 3d",
        "keep 10% after 6h",
        "keep none after 1h for noisy",
    ];

    fn tenant(name: &str) -> TenantId {
        TenantId::parse(name).unwrap()
    }

    #[test]
    fn a_rule_with_except_errors_leaves_failed_traces_to_later_rules() {
        let texts =
            ["keep 10% after 2h except errors", "keep 50% after 1 day for shop except errors"];
        let age = Duration::from_secs(100 * 3_600);
        let rule_for = |texts: &[&str], name, has_errors| {
            let rules = SamplingRuleSet::parse(texts).unwrap().for_tenant(&tenant(name));
            rules.first_match(age, has_errors, |_, _| Ok::<_, Infallible>(true)).unwrap()
        };
        for name in ["shop", "other"] {
            assert_eq!([false, true].map(|failed| rule_for(&texts, name, failed)), [Some(0), None]);
        }
        assert_eq!(rule_for(&[texts[0], "keep none after 3d"], "shop", true), Some(1));
        let hidden = SamplingRuleSet::parse(&["keep 1% after 2h", texts[0]]);
        assert!(matches!(hidden, Err(SamplingRuleError::Hidden { .. })));
    }

    #[test]
    fn a_tenant_with_rules_of_its_own_has_no_others() {
        let rules = SamplingRuleSet::parse(&EXAMPLE).unwrap();
        assert_eq!(rules.for_tenant(&tenant("shop")).iter().count(), 4);
        let hours = |hours: u64| Duration::from_secs(3_600 * hours);
        assert_eq!(rules.for_tenant(&tenant("shop")).ages(), [hours(6), hours(72)]);
        assert_eq!(rules.for_tenant(&tenant("noisy")).ages(), [hours(1)]);
        assert_eq!(rules.tenants(), [tenant("noisy")]);
        assert_eq!(rules.earliest_dropping_rule().unwrap().text(), EXAMPLE[4]);
    }

    #[test]
    fn rules_that_never_apply_are_refused() {
        for (rules, hidden) in [
            (["keep 10% after 6h", "keep 1% after 3d"], true),
            (["keep 1% after 3d", "keep 10% after 6h"], false),
            (["keep all when {name=`a`}", "keep 1% after 3d when { name = `a` }"], true),
            (["keep all when {name=`a`}", "keep 1% after 3d when { name = `b` }"], false),
            (["keep all", "keep 1% after 3d for shop"], false),
        ] {
            let error = SamplingRuleSet::parse(&rules).err();
            let is_hidden = matches!(error, Some(SamplingRuleError::Hidden { .. }));
            assert_eq!(is_hidden, hidden, "{rules:?}: {error:?}");
        }
        let many = vec!["keep all"; RULES_MAX + 1];
        assert!(matches!(SamplingRuleSet::parse(&many), Err(SamplingRuleError::TooMany { .. })));
    }

    #[test]
    fn rules_that_cannot_work_are_refused() {
        let hour = Duration::from_secs(3_600);
        let check = |rule: &str, has_budget| {
            SamplingRuleSet::parse(&[rule]).unwrap().check(hour, has_budget)
        };
        let error = check("keep 10% after 1h", true).unwrap_err().to_string();
        assert!(error.contains("wait at least 2h"), "{error}");
        assert!(matches!(
            check("keep some after 6h", false),
            Err(SamplingRuleError::NoBudget { .. })
        ));
        assert_eq!(check("keep some after 6h", true), Ok(()));
        assert_eq!(check("keep 10% after 2h", false), Ok(()));
    }

    proptest! {
        /// A trace that is kept at one age is kept at every lower one, and `keep all` always holds.
        #[test]
        fn dropped_traces_stay_dropped_at_higher_ages(
            id in any::<[u8; 16]>(),
            (errors, seconds) in (any::<bool>(), 0u64..4),
            mut hours in prop::collection::vec(0u64..100, 2..6),
        ) {
            let rules = SamplingRuleSet::parse(&EXAMPLE).unwrap().for_tenant(&tenant("shop"));
            let facts = WholeTraceFacts { start: 1, duration: seconds * 1_000_000_000, errors, root: None };
            let hash = TraceHash::from_trace_id(&TraceId(id));
            hours.sort_unstable();
            let stays = |hours: &u64| {
                let age = Duration::from_secs(3_600 * hours);
                let matches = |_, query: &_| Ok::<_, Infallible>(evaluate(query, &facts).unwrap());
                let Ok(rule) = rules.first_match(age, false, matches);
                rules.keep_ratio(rule).keeps(hash)
            };
            let stay: Vec<bool> = hours.iter().map(stays).collect();
            prop_assert!(stay.is_sorted_by(|before, after| before >= after), "{:?}", stay);
            prop_assert!(stay.iter().all(|stays| *stays) || !errors && seconds <= 2);
        }
    }
}
