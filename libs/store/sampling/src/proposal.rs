//! Proposes rules that shrink the stored bytes to a target.
//!
//! The rules name the endpoints that they thin out, and none applies to all traces. So an endpoint
//! that is too rare to be in the sample, or that is deployed later, loses nothing.
//!
//! A proposal adds to the current rules, because these may remove data that must not be stored.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use clew_model::logs::{ERROR_SEVERITY, SEVERITY_NUMBER};
use clew_model::semconv::ErrorRole;
use clew_redaction::find_secret;
use clew_rollup::{RequestClass, id_pattern, stands_for};
use clew_traceql::Static;
use clew_traceql::conditions::{all_of, equals, service_equals};

use crate::rule::{FAILED_TRACES, SamplingRule, SamplingRuleError, format_age};
use crate::rules::{SamplingRuleSet, TenantSamplingRules};
use crate::sample::{Endpoint, EndpointTraces, TraceCategory, TraceSample};

/// The length of all conditions that select traces to thin out, and of all that protect some of these.
/// With the words around them, they fit into the 16 KiB that a tenant's rules may have.
const THINNING_BYTES_MAX: usize = 8 << 10;
const PROTECTING_BYTES_MAX: usize = 3 << 10;

/// The length of all rules, including the current ones. It leaves room for shares with two digits.
const RULES_BYTES_MAX: usize = 15 << 10;

/// What a `*` in an operation matches: itself, a number, or a word with at least four digits. It must
/// match no word that [`clew_rollup::stored_pattern`] leaves alone, because that names another endpoint.
const ID_PATTERN: &str = "([*]|[0-9]+|([a-zA-Z-]*[0-9]){4,}[a-zA-Z-]*)";

/// The condition for spans that no chain of parents connects to a root.
const WITHOUT_ROOT: &str = "nestedSetParent = 0";

/// The lowest share that is proposed. Weights would get too large to estimate anything.
const PERCENT_MIN: u32 = 1;

/// The rules of a proposal, apart from their shares.
struct ProposalDraft {
    age: Duration,
    current: Vec<SamplingRule>,
    /// The rules that keep all.
    exceptions: Vec<SamplingRule>,
    /// The conditions for health checks and polling, which go first.
    background: Vec<String>,
    /// The conditions for the traces of frequent endpoints that are not slow.
    frequent: Vec<String>,
}

impl ProposalDraft {
    /// The number of steps from keeping everything to keeping as little as possible.
    const STEPS: u32 = 2 * (100 - PERCENT_MIN);

    /// Each step keeps one percent less: first of the background, and then of the frequent endpoints.
    fn rules(&self, step: u32) -> Result<Vec<String>, SamplingRuleError> {
        let of_background = step.min(Self::STEPS / 2);
        let groups = [
            (&self.background, 100 - of_background),
            (&self.frequent, 100 - (step - of_background)),
        ];
        let age = format_age(self.age);
        let mut rules: Vec<SamplingRule> = Vec::new();
        let (mut current, mut exceptions) = (&self.current[..], &self.exceptions[..]);
        for (conditions, percent) in groups.into_iter().filter(|(_, percent)| *percent < 100) {
            for condition in conditions {
                let text = format!("keep {percent}% after {age} when {{ {condition} }}");
                let rule = SamplingRule::parse(&text)?;
                // The first rule that applies decides, so a new one may only overtake larger shares.
                let stays_ahead = |own: &SamplingRule| {
                    !own.removes() || own.is_budgeted || own.keep_ratio <= rule.keep_ratio
                };
                let count = current.iter().rposition(stays_ahead).map_or(0, |at| at + 1);
                self.append(&mut rules, &current[..count]);
                current = &current[count..];
                if !self.is_hidden(&rules, &rule) {
                    // Without a rule below them, exceptions would be moved ahead of `keep none`.
                    self.append(&mut rules, std::mem::take(&mut exceptions));
                    self.append(&mut rules, &[rule]);
                }
            }
        }
        self.append(&mut rules, current);
        Ok(rules.iter().map(ToString::to_string).collect())
    }

    /// Leaves out the rules that would never apply, because they are refused.
    fn append(&self, rules: &mut Vec<SamplingRule>, more: &[SamplingRule]) {
        for rule in more {
            if !self.is_hidden(rules, rule) {
                rules.push(rule.clone());
            }
        }
    }

    fn is_hidden(&self, earlier: &[SamplingRule], rule: &SamplingRule) -> bool {
        earlier.iter().any(|it| it.after <= rule.after.max(self.age) && it.covers(rule))
    }

    /// Gives up the smallest endpoints until the rules can be set by API.
    fn shorten(&mut self) -> Result<(), SamplingRuleError> {
        while self.rules(Self::STEPS)?.concat().len() > RULES_BYTES_MAX {
            let mut groups = [&mut self.frequent, &mut self.background].into_iter();
            let Some(group) = groups.find(|group| !group.is_empty()) else { break };
            let count = group.len() * 3 / 4;
            group.truncate(count);
        }
        Ok(())
    }
}

/// The queries for failed traces. Many senders record a failure without setting the status, and some
/// send status codes as text.
fn failure_queries() -> Vec<String> {
    let fields = ErrorRole::HttpCode.attributes().map(|name| format!("span.{name}"));
    let codes = Vec::from_iter(fields.map(|it| format!(r#"{it} >= 500 || {it} =~ "5..""#)));
    vec![
        FAILED_TRACES.to_owned(),
        format!("{{ {} }}", codes.join(" || ")),
        format!("{{ event.{SEVERITY_NUMBER} >= {ERROR_SEVERITY} }}"),
    ]
}

impl TraceSample<'_> {
    /// The `current` rules, and more from `age` on, so that at most `target` of the stored bytes stay,
    /// or else as few as possible. The new rules spare failed, slow and rare traces, and the current
    /// exceptions.
    ///
    /// # Errors
    /// [`SamplingRuleError`] if the current rules leave no room for more.
    pub fn propose(
        &mut self,
        target: f64,
        age: Duration,
        current: &TenantSamplingRules,
    ) -> Result<Vec<String>, SamplingRuleError> {
        let (background, frequent) = self.choose_endpoints();
        let kept = current.iter().filter(|rule| !rule.removes());
        let mut exceptions = failure_queries();
        exceptions.extend(kept.filter_map(|rule| rule.when.as_ref()).map(ToString::to_string));
        exceptions.extend(self.protect_from(&[&background[..], &frequent[..]].concat()));
        let keep_all = |query: &String| SamplingRule::parse(&format!("keep all when {query}")).ok();
        let exceptions = exceptions.iter().filter_map(keep_all).collect();
        let mut current = Vec::from_iter(current.iter().map(|rule| rule.without_tenant()));
        // A final `keep all` only states the default, and would hide every new rule.
        if current.last().is_some_and(|rule| !rule.removes() && rule.when.is_none()) {
            current.pop();
        }
        let mut draft = ProposalDraft { age, current, exceptions, background, frequent };
        draft.shorten()?;
        let mut stored_share = |step: u32| -> Result<f64, SamplingRuleError> {
            let rules = SamplingRuleSet::parse(&draft.rules(step)?)?.declared_for(None);
            Ok(self.forecast(&rules).stored_share())
        };
        // The new exceptions can cost more than the new shares save.
        let before = stored_share(0)?;
        if before <= target || before <= stored_share(ProposalDraft::STEPS)? {
            return draft.rules(0);
        }
        // A smaller share keeps a subset, so the first step that reaches the target can be bisected.
        let (mut low, mut high) = (0u32, ProposalDraft::STEPS);
        while low < high {
            let step = low.midpoint(high);
            match stored_share(step)? <= target {
                true => high = step,
                false => low = step + 1,
            }
        }
        draft.rules(low)
    }

    /// The conditions for the background and for the other frequent endpoints, the largest first.
    fn choose_endpoints(&mut self) -> (Vec<String>, Vec<String>) {
        let mut candidates = Vec::new();
        for (endpoint, own) in self.endpoints.iter().filter(|(_, own)| own.is_frequent()) {
            let fast = own.slow_above.map(|nanos| duration_condition("<=", nanos));
            let Some(condition) = self.condition(endpoint, own) else { continue };
            let condition = all_of([condition].into_iter().chain(fast));
            candidates.push((Reverse(own.bytes), endpoint.is_background, condition));
        }
        candidates.sort();
        let (mut background, mut frequent, mut bytes) = (Vec::new(), Vec::new(), 0);
        for (_, is_background, condition) in candidates {
            let is_known = background.contains(&condition) || frequent.contains(&condition);
            if is_known || bytes + condition.len() > THINNING_BYTES_MAX {
                continue;
            }
            let matching = self.matching(&condition);
            // A health check can have the same name as the requests of users.
            let is_ambiguous = is_background
                && matching.iter().any(|at| self.categories[*at] != TraceCategory::Background);
            if !matching.is_empty() && !is_ambiguous {
                bytes += condition.len();
                let group = if is_background { &mut background } else { &mut frequent };
                group.push(condition);
            }
        }
        (background, frequent)
    }

    /// The queries for slow and rare traces that meet the condition of another endpoint, as they do if
    /// they call it.
    fn protect_from(&mut self, conditions: &[String]) -> Vec<String> {
        let thinned = BTreeSet::from_iter(conditions.iter().flat_map(|it| self.matching(it)));
        let is_at_risk = |at: &usize| {
            thinned.contains(at)
                && matches!(self.categories[*at], TraceCategory::Slow | TraceCategory::Rare)
        };
        let at_risk = self.endpoints.iter().filter(|(_, own)| own.positions.iter().any(is_at_risk));
        let queries = at_risk.filter_map(|(endpoint, own)| {
            let slow = own.slow_above.map(|nanos| duration_condition(">", nanos));
            let condition = all_of([self.condition(endpoint, own)?].into_iter().chain(slow));
            Some(format!("{{ {condition} }}"))
        });
        let mut bytes = 0;
        let fits = |query: &String| {
            bytes += query.len();
            bytes <= PROTECTING_BYTES_MAX
        };
        queries.take_while(fits).collect()
    }

    /// The positions of the traces that meet a condition.
    fn matching(&mut self, condition: &str) -> Vec<usize> {
        let Ok(query) = clew_traceql::parse(&format!("{{ {condition} }}")) else {
            return Vec::new();
        };
        let matches = self.matches(&query);
        (0..matches.len()).filter(|at| matches[*at] == Some(true)).collect()
    }

    /// `None` if a name has a secret, which the catalog must not store.
    fn condition(&self, endpoint: &Endpoint, own: &EndpointTraces) -> Option<String> {
        let Endpoint { root_service, service, operation, .. } = endpoint;
        if root_service
            .iter()
            .chain([service, operation])
            .any(|name| find_secret("", name).is_some())
        {
            return None;
        }
        let has_its_name = |at: &usize| {
            let name = self.traces[*at].summary.root_name.as_deref();
            name.is_some_and(|name| stands_for(operation, name))
        };
        let is_named_by_root =
            root_service.as_ref() == Some(service) && own.positions.iter().all(has_its_name);
        let pattern = id_pattern(operation);
        // Compactors know the root of a trace without reading its spans.
        let mut name = match &pattern {
            _ if !is_named_by_root => RequestClass::operation_condition(operation),
            Some(pattern) => format!("trace:rootName =~ {}", Static::string(pattern)),
            None => equals("trace:rootName", operation),
        };
        if pattern.is_some() {
            name = name.replace(".+", ID_PATTERN);
        }
        let service = (!is_named_by_root).then(|| service_equals(service));
        let root = match root_service {
            Some(root_service) => equals("trace:rootService", root_service),
            None => WITHOUT_ROOT.to_owned(),
        };
        Some(all_of([root].into_iter().chain(service).chain([name])))
    }
}

fn duration_condition(operator: &str, nanos: u64) -> String {
    let duration = Static::Duration(i64::try_from(nanos).unwrap_or(i64::MAX));
    format!("trace:duration {operator} {duration}")
}
