//! Sums up the tokens and the cost of calls to language models, with the `genai:` fields of TraceQL.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use clew_api::PartialNotice;
use clew_api::llm_usage::{LlmUsage, LlmUsageGroup, LlmUsageResponse};
use clew_coordinator::MissingSources;
use clew_model::TimeRange;
use clew_model::semconv::genai::usage_attributes;
use clew_runtime::ServiceError;
use clew_traceql::conditions::any_of;
use clew_traceql::{FieldRef, Static};

use crate::reader::TenantReader;
use crate::requests::instant_query;
use crate::span_counts::label;

const GROUPS_MAX: usize = 1_000;

/// The condition for the one span that stands for a call.
const IS_CALL: &str = "genai:tokens != nil";

const WITHOUT_COST: &str = "{ genai:cost = nil } | count_over_time()";

/// The condition for any span that reports a call. An index decides it.
pub(crate) fn reports_usage() -> String {
    any_of(usage_attributes().map(|name| format!("span.{name} != nil")))
}

/// TraceQL for the calls that are reported at or below the spans with a condition. The call of a proxy
/// belongs to a span above it.
pub fn calls_of(spans: Option<&str>) -> String {
    let Some(spans) = spans else { return format!("{{ {IS_CALL} }}") };
    let (call, reports) = (format!("{{ {IS_CALL} }}"), reports_usage());
    format!(
        "{{ {spans} && {IS_CALL} }} || {{ {spans} }} >> {call} || \
         ({{ {spans} && {reports} }} || {{ {spans} }} >> {{ {reports} }}) << {call}"
    )
}

type GroupValues = Vec<Option<String>>;

/// Runs metrics queries for one time range.
pub struct LlmUsageReader<'a> {
    pub reader: TenantReader<'a>,
    pub range: TimeRange,
    /// The hints of the queries, as in `with(...)`.
    pub hints: &'static str,
    /// Whether to count only calls and tokens, which takes a third of the time.
    pub is_brief: bool,
    pub missing: &'a mut MissingSources,
}

impl LlmUsageReader<'_> {
    /// The usage of the `calls`, in all and by some fields.
    ///
    /// # Errors
    /// [`ServiceError`] if a limit is exceeded, or if nothing can be read.
    pub async fn read(
        &mut self,
        calls: &str,
        by: &[FieldRef],
    ) -> Result<LlmUsageResponse, ServiceError> {
        type Add = fn(&mut LlmUsage, f64);
        let figures: [(&str, Add); 6] = [
            ("count_over_time()", |of, n| add_count(&mut of.calls, n)),
            ("sum_over_time(genai:tokens)", |of, n| add_count(&mut of.tokens, n)),
            ("sum_over_time(genai:inputTokens)", |of, n| add_count(&mut of.input_tokens, n)),
            ("sum_over_time(genai:outputTokens)", |of, n| add_count(&mut of.output_tokens, n)),
            ("sum_over_time(genai:cost)", |of, cost| *of.cost.get_or_insert(0.0) += cost),
            (WITHOUT_COST, |of, n| add_count(&mut of.calls_without_cost, n)),
        ];
        let by = Vec::from_iter(by.iter().map(FieldRef::to_string));
        let (mut total, mut groups) = (LlmUsage::default(), BTreeMap::<_, LlmUsage>::new());
        for (function, add) in figures {
            for (group, value) in self.run(&format!("{calls} | {function}"), &by).await? {
                add(&mut total, value);
                add(groups.entry(group).or_default(), value);
            }
            if total.calls == 0 || self.is_brief && total.tokens > 0 {
                break;
            }
        }
        let groups = groups.into_iter().filter(|(_, usage)| usage.calls > 0);
        let mut groups =
            Vec::from_iter(groups.map(|(values, usage)| LlmUsageGroup { values, usage }));
        groups.sort_by_key(|group| Reverse(group.usage.tokens));
        let groups_total = groups.len();
        groups.truncate(GROUPS_MAX);
        let (query, partial) = (calls.to_owned(), PartialNotice::new(self.missing.message()));
        Ok(LlmUsageResponse { by, total, groups, groups_total, query, partial })
    }

    /// The result of a query without groups.
    pub(crate) async fn count(&mut self, query: &str) -> Result<u64, ServiceError> {
        let mut count = 0;
        self.run(query, &[]).await?.into_iter().for_each(|(_, value)| add_count(&mut count, value));
        Ok(count)
    }

    async fn run(
        &mut self,
        query: &str,
        by: &[String],
    ) -> Result<Vec<(GroupValues, f64)>, ServiceError> {
        let groups = if by.is_empty() { String::new() } else { format!("by ({})", by.join(", ")) };
        let (query, reader) = (format!("{query} {groups} {}", self.hints), self.reader);
        let request = instant_query(&query, self.range.start.0, self.range.end.0);
        let found = reader.metrics(&request.check(reader.limits(), reader.now())?).await?;
        self.missing.merge(found.missing);
        found.value.coverage.report_estimates(self.missing);
        let text = |value: &Static| match value {
            Static::Nil => None,
            // The label of a group that has none of the fields.
            Static::String(text) => Some(text.to_string()).filter(|text| text != "nil"),
            other => Some(other.to_string()),
        };
        let values = found.value.series.iter().filter_map(|series| {
            let group = by.iter().map(|field| text(label(series, field)?)).collect();
            Some((group, *series.values.first().filter(|value| value.is_finite())?))
        });
        Ok(values.collect())
    }
}

#[allow(clippy::cast_possible_truncation, reason = "the conversion saturates")]
fn add_count(count: &mut u64, value: f64) {
    *count = count.saturating_add(value.round() as u64);
}
