//! Finds the rule that applies to a trace: by the facts in the table of its block or, if these are
//! not enough, by its spans.

use std::time::Duration;

use clew_engine::{SearchPlan, search_traces};
use clew_model::Trace;
use clew_sampling::{TenantSamplingRules, TraceHash, WholeTraceFacts, evaluate};

/// The result of matching a trace against the rules.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RuleVerdict {
    /// The index of the rule that applies, if any.
    Rule(Option<usize>),
    /// The facts are not enough, or a query failed on the spans.
    Unknown,
}

/// Whether sampling keeps a trace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SamplingDecision {
    Keep,
    Drop,
    /// The trace is dropped if the budget requires it.
    DependsOnBudget,
}

/// Applies the rules of a tenant to traces of one age.
pub struct RuleEvaluator {
    rules: TenantSamplingRules,
    age: Duration,
    /// The query plan of each rule; `None` without a query, or if it cannot be planned.
    plans: Vec<Option<SearchPlan>>,
}

impl RuleEvaluator {
    /// The rules for traces of that age.
    pub fn new(rules: &TenantSamplingRules, age: Duration) -> RuleEvaluator {
        let plans =
            rules.iter().map(|rule| SearchPlan::for_single_traces(rule.when.as_ref()?).ok());
        RuleEvaluator { plans: plans.collect(), rules: rules.clone(), age }
    }

    /// The text of the rule that applies to a trace, if any, and its decision.
    pub fn evaluate(&self, trace: &Trace) -> (Option<String>, SamplingDecision) {
        let summary = trace.summary();
        let facts = WholeTraceFacts::from_summary(&summary);
        let RuleVerdict::Rule(rule) = self.evaluate_spans(&facts, trace) else {
            return (None, SamplingDecision::Keep);
        };
        let Some(rule) = rule.and_then(|at| self.rules.get(at)) else {
            return (None, SamplingDecision::Keep);
        };
        let decision = match rule.keep_ratio.keeps(TraceHash::from_trace_id(&trace.id)) {
            _ if rule.is_budgeted => SamplingDecision::DependsOnBudget,
            true => SamplingDecision::Keep,
            false => SamplingDecision::Drop,
        };
        (Some(rule.text().to_owned()), decision)
    }

    /// Matches a whole trace without its spans, if that is possible.
    pub(super) fn evaluate_facts(&self, facts: &WholeTraceFacts<'_>) -> RuleVerdict {
        let rule = self
            .rules
            .first_match(self.age, facts.errors, |_, query| evaluate(query, facts).ok_or(()));
        rule.map_or(RuleVerdict::Unknown, RuleVerdict::Rule)
    }

    /// Matches a whole trace by its spans. If a query fails, the verdict is unknown.
    pub(super) fn evaluate_spans(&self, facts: &WholeTraceFacts<'_>, trace: &Trace) -> RuleVerdict {
        let rule = self.rules.first_match(self.age, facts.errors, |at, query| {
            match evaluate(query, facts) {
                Some(matches) => Ok(matches),
                None => self.matches(at, trace),
            }
        });
        rule.map_or(RuleVerdict::Unknown, RuleVerdict::Rule)
    }

    fn matches(&self, rule: usize, trace: &Trace) -> Result<bool, ()> {
        let plan = self.plans.get(rule).and_then(Option::as_ref).ok_or(())?;
        let found = search_traces(std::slice::from_ref(trace), plan).map_err(drop)?;
        Ok(!found.traces.is_empty())
    }
}
