//! Finds `keep all` rules that have no effect in their position.
//!
//! The first rule that applies decides, and a trace to which none applies stays. So `keep all` only
//! matters if a later rule would remove its traces. Without such a rule, its author can only have
//! meant an exception to the other rules, and following the order would remove what should stay.

use std::sync::Arc;

use crate::rule::SamplingRule;

/// A rule that is valid, but probably not what its author meant.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RuleWarning {
    /// A `keep all` with a query, which is applied before all other rules.
    #[error(
        "the rule {rule:?} would have no effect where it stands, so it is applied first, as an \
         exception to all rules: move it to the top, without `after`"
    )]
    Misplaced { rule: String },
    /// A `keep all` with a query and without a tenant, although only single tenants lose traces.
    #[error(
        "the rule {rule:?} would have no effect, because only rules with `for` remove traces, so \
         it is applied first for these tenants, too: add `for` to it"
    )]
    WithoutTenant { rule: String },
    /// A `keep all` without a query. As an exception, it would turn all other rules off.
    #[error(
        "the rule {rule:?} has no effect, because traces stay unless a rule removes them: remove \
         it, or add `when` to make it an exception"
    )]
    Redundant { rule: String },
}

/// Checks whether the rule at `index` is ineffective in its position.
pub(crate) fn check_order(rules: &[Arc<SamplingRule>], index: usize) -> Option<RuleWarning> {
    let (earlier, rest) = rules.split_at_checked(index)?;
    let (keep_all, later) = rest.split_first().filter(|(rule, _)| !rule.removes())?;
    let is_peer = |rule: &&Arc<SamplingRule>| rule.tenant == keep_all.tenant;
    let rule = keep_all.text().to_owned();
    if !rules.iter().filter(is_peer).any(|rule| rule.removes()) {
        // With `for`, it exempts its tenant from the other rules.
        let is_exception = keep_all.tenant.is_none() && keep_all.when.is_some();
        let has_removals = rules.iter().any(|rule| rule.removes());
        return (is_exception && has_removals).then_some(RuleWarning::WithoutTenant { rule });
    }
    let protects_from = |removing: &Arc<SamplingRule>| {
        let decides_first = |first: &Arc<SamplingRule>| {
            first.removes() && first.after <= removing.after && first.covers(keep_all)
        };
        removing.removes()
            && keep_all.after <= removing.after
            && !earlier.iter().filter(is_peer).any(decides_first)
    };
    if later.iter().filter(is_peer).any(protects_from) {
        return None;
    }
    Some(match keep_all.when {
        Some(_) => RuleWarning::Misplaced { rule },
        None => RuleWarning::Redundant { rule },
    })
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::time::Duration;

    use clew_model::TenantId;

    use super::*;
    use crate::{KeepRatio, SamplingRuleSet, WholeTraceFacts, evaluate};

    const ERRORS: &str = "keep all when { status = error }";
    const TENTH: &str = "keep 10% after 6h";
    const SHORT: &str = "keep none after 2h when { trace:duration < 1s }";

    /// Whether all short, failed traces of the tenant `shop` stay for a week.
    fn keeps_errors(rules: &SamplingRuleSet) -> bool {
        let rules = rules.for_tenant(&TenantId::parse("shop").unwrap());
        let facts = WholeTraceFacts { start: 1, duration: 1, errors: true, root: None };
        (0..7 * 24).all(|hours| {
            let matches = |_, query: &_| Ok::<_, Infallible>(evaluate(query, &facts).unwrap());
            let Ok(rule) = rules.first_match(Duration::from_secs(3_600 * hours), false, matches);
            rules.keep_ratio(rule) == KeepRatio::ALL
        })
    }

    #[test]
    fn keep_all_without_an_effect_is_an_exception() {
        for texts in [
            &[TENTH, ERRORS][..],
            &[SHORT, ERRORS],
            &["keep 1% after 3d", SHORT, TENTH, ERRORS],
            &[TENTH, "keep 100% after 6h when { status = error }"],
            &["keep all after 1d when { status = error }", TENTH],
            &["keep 1% after 6h when { status = error }", ERRORS, "keep 5% after 9h"],
            &["keep 10% after 6h for shop", "keep all for shop when { status = error }"],
            &[ERRORS, "keep 10% after 6h for shop"],
        ] {
            let rules = SamplingRuleSet::parse(texts).unwrap();
            assert!(keeps_errors(&rules), "{texts:?}");
            let [warning] = rules.warnings() else { panic!("{:?}", rules.warnings()) };
            assert!(warning.to_string().contains("is applied first"), "{warning}");
        }
    }

    #[test]
    fn meaningful_rule_order_is_preserved() {
        for (texts, keeps) in [
            (&[ERRORS, TENTH][..], true),
            (&[ERRORS], true),
            (&["keep all for shop", TENTH], true),
            (&[SHORT, ERRORS, TENTH], false),
            (&["keep 1% after 3d", ERRORS, TENTH], false),
            (&[ERRORS, TENTH, "keep none after 2h for shop"], false),
        ] {
            let rules = SamplingRuleSet::parse(texts).unwrap();
            assert_eq!((keeps_errors(&rules), rules.warnings()), (keeps, &[][..]), "{texts:?}");
        }
    }

    #[test]
    fn keep_all_for_the_rest_does_not_turn_sampling_off() {
        let rules = SamplingRuleSet::parse(&[SHORT, "keep all"]).unwrap();
        assert!(!keeps_errors(&rules));
        assert_eq!(rules.warnings(), [RuleWarning::Redundant { rule: "keep all".to_owned() }]);
    }
}
