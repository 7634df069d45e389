//! Finds the rule that applies to a trace: by the facts in the table of its block or, if these are
//! not enough, by its spans.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use clew_block::TraceEntry;
use clew_model::{Trace, TraceId, planted};
use clew_query::{SearchPlan, search_traces};
use clew_sampling::{Budget, Class, Classes, Draw, Facts, Rules, Share, judge};

/// What the rules say of a trace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    /// This rule applies, or none.
    Rule(Option<usize>),
    /// Only its spans tell, or not even these.
    Unknown,
}

/// The rules of a tenant for traces of one age.
pub(super) struct Judge {
    pub(super) rules: Rules,
    pub(super) classes: Classes,
    age: Duration,
    /// The queries of the rules. One that cannot run has none.
    plans: Vec<Option<SearchPlan>>,
    /// Traces with parts in other blocks, ascending.
    elsewhere: Vec<TraceId>,
    budget: Budget,
    /// What stays by rules that leave it to the budget.
    of_budget: Share,
}

impl Judge {
    pub(super) fn new(rules: Rules, age: Duration, least: usize, elsewhere: Vec<TraceId>) -> Judge {
        let plans = rules.iter().map(|rule| SearchPlan::of_single_traces(rule.when.as_ref()?).ok());
        let plans = plans.collect();
        let (budget, of_budget) = (Budget::default(), Share::ALL);
        let classes = Classes::new(least);
        Judge { rules, classes, age, plans, elsewhere, budget, of_budget }
    }

    /// Whether parts of a trace may be in other blocks.
    pub(super) fn has_to_wait(&self, id: &TraceId, split: bool) -> bool {
        (split || self.elsewhere.binary_search(id).is_ok()) && !planted("bug::sample_parts")
    }

    /// Notes a trace of an input, and judges it by the table of its block.
    pub(super) fn read(&mut self, entry: TraceEntry<'_>) -> (Verdict, Option<Class>) {
        let facts = Facts {
            start: entry.start(),
            duration: entry.duration(),
            errors: entry.errors() > 0,
            root: entry.root().map(|(service, name)| (&**service, &**name)),
        };
        let class = Class::of(&facts);
        if let Some(class) = class {
            self.classes.add(class, Draw::of(&entry.id()));
        }
        let rule = self.rules.first(self.age, |_, query| judge(query, &facts).ok_or(()));
        if self.rules.iter().any(|rule| rule.is_budgeted) {
            // What only spans tell is an exception, as a rule.
            let likely = |_, query: &_| Ok::<_, Infallible>(judge(query, &facts) == Some(true));
            let Ok(rule) = rule.or_else(|()| self.rules.first(self.age, likely));
            let rule = rule.and_then(|at| self.rules.iter().nth(at));
            self.budget.add(rule.map(Arc::as_ref), entry.extent().spans, entry.weight());
        }
        (rule.map_or(Verdict::Unknown, Verdict::Rule), class)
    }

    /// Chooses what stays by rules that leave it to a budget, when all traces were read.
    pub(super) fn settle(&mut self, bytes_per_day: u64, arriving: u64) {
        self.of_budget = self.budget.share(bytes_per_day, arriving);
    }

    /// What stays by a rule; everything without one.
    pub(super) fn share(&self, rule: Option<usize>) -> Share {
        let is_budgeted = |at| self.rules.iter().nth(at).is_some_and(|rule| rule.is_budgeted);
        if rule.is_some_and(is_budgeted) { self.of_budget } else { self.rules.share(rule) }
    }

    /// Judges a whole trace by its spans. If a query fails on them, nothing is known.
    pub(super) fn decoded(&self, trace: &Trace) -> (Verdict, Option<Class>) {
        let summary = trace.summary();
        let facts = Facts {
            start: summary.start.0,
            duration: summary.duration_nanos(),
            errors: summary.error_count > 0,
            root: summary.root_service.as_deref().zip(summary.root_name.as_deref()),
        };
        let rule = self.rules.first(self.age, |at, query| match judge(query, &facts) {
            Some(matches) => Ok(matches),
            None => self.matches(at, trace),
        });
        (rule.map_or(Verdict::Unknown, Verdict::Rule), Class::of(&facts))
    }

    fn matches(&self, rule: usize, trace: &Trace) -> Result<bool, ()> {
        let plan = self.plans.get(rule).and_then(Option::as_ref).ok_or(())?;
        let found = search_traces(std::slice::from_ref(trace), plan).map_err(drop)?;
        Ok(!found.traces.is_empty())
    }
}

/// What becomes of a trace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    Stays,
    Goes,
    /// It goes if a budget needs that.
    Depends,
}

/// Applies the rules of a tenant to single traces of one age.
pub struct Trial(Judge);

impl Trial {
    /// The rules for traces of that age.
    pub fn new(rules: &Rules, age: Duration) -> Trial {
        Trial(Judge::new(rules.clone(), age, 0, Vec::new()))
    }

    /// The text of the rule that decides about a trace, if there is one, and what becomes of the
    /// trace.
    pub fn judge(&self, trace: &Trace) -> (Option<String>, Fate) {
        let Verdict::Rule(rule) = self.0.decoded(trace).0 else { return (None, Fate::Stays) };
        let Some(rule) = rule.and_then(|at| self.0.rules.iter().nth(at)) else {
            return (None, Fate::Stays);
        };
        let fate = match rule.share.has(Draw::of(&trace.id)) {
            _ if rule.is_budgeted => Fate::Depends,
            true => Fate::Stays,
            false => Fate::Goes,
        };
        (Some(rule.text().to_owned()), fate)
    }
}

impl std::fmt::Debug for Trial {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Trial").finish_non_exhaustive()
    }
}
