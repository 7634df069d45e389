//! Finds the names in rollups and incidents that have the values of a deletion by query. These outlive
//! their spans, so deleting traces does not reach them. Nor does it reach the names that incidents have
//! taken from the deleted traces.

use std::collections::BTreeSet;

use clew_catalog::DELETION_NAMES_MAX;
use clew_model::{TenantId, TraceId};
use clew_query::{DELETED_NAME, DeletedNames, count_trace};
use clew_rollup::{FamilySet, OVERFLOW_NAME, RollupBuilder, RollupSelection};
use clew_runtime::ServiceError;
use clew_traceql::ast::{PipelineStage, QueryBody, SpansetExpr, SpansetOp};
use clew_traceql::{CompareOp, FieldExpr, Query, Static};
use futures::future::try_join_all;

use super::deletion::CONCURRENT_LOOKUPS;
use super::name_query::query_for_name;
use crate::coordinator::QueryCoordinator;
use crate::evidence::quotes::contains_word;
use crate::partial::missing::require_complete;
use crate::progress::SearchProgress;
use crate::request::SearchRequest;

/// What became of the names that have the values of a deletion.
#[derive(Debug, Default)]
pub struct NameDeletionResult {
    /// The IDs of the deletions in the catalog.
    pub deletions: Vec<u64>,
    /// How many names stay, because traces that did not match the query have them.
    pub kept: usize,
}

/// The part of a query that can be decided for a name alone.
pub struct NameFilter<'a>(NameCondition<'a>);

enum NameCondition<'a> {
    All(Vec<NameCondition<'a>>),
    Any(Vec<NameCondition<'a>>),
    Equals(&'a str),
    Contains(&'a str),
    /// A phrase, or a pattern for the name of a span.
    Text(Box<dyn Fn(&str) -> bool + Send + Sync + 'a>),
}

impl<'a> NameFilter<'a> {
    /// `None` if every trace that the query deletes has to meet a condition that is not a text, such
    /// as a status. A name then also stands for traces that would have stayed.
    pub fn new(query: &'a Query) -> Option<NameFilter<'a>> {
        let QueryBody::Search(pipeline) = &query.body else { return None };
        NameCondition::of_stages(&pipeline.stages).map(NameFilter)
    }

    pub fn matches(&self, name: &str) -> bool {
        is_deletable(name) && self.0.matches(name)
    }
}

impl<'a> NameCondition<'a> {
    fn all(parts: impl IntoIterator<Item = Option<Self>>) -> Option<Self> {
        let parts: Vec<Self> = parts.into_iter().collect::<Option<_>>()?;
        (!parts.is_empty()).then_some(NameCondition::All(parts))
    }

    fn any(parts: impl IntoIterator<Item = Option<Self>>) -> Option<Self> {
        let parts = Vec::from_iter(parts.into_iter().flatten());
        (!parts.is_empty()).then_some(NameCondition::Any(parts))
    }

    fn of_stages(stages: &'a [PipelineStage]) -> Option<Self> {
        Self::all(stages.iter().map(|stage| match stage {
            PipelineStage::Spanset(spanset) => Self::of_spanset(spanset),
            _ => None,
        }))
    }

    fn of_spanset(spanset: &'a SpansetExpr) -> Option<Self> {
        match spanset {
            SpansetExpr::Filter(filter) => Self::of_filter(filter),
            SpansetExpr::Pipeline(pipeline) => Self::of_stages(&pipeline.stages),
            SpansetExpr::Binary { op: SpansetOp::Or, left, right } => {
                Self::any([left, right].map(|side| Self::of_spanset(side)))
            }
            SpansetExpr::Binary { .. } => None,
        }
    }

    fn of_filter(filter: &'a FieldExpr) -> Option<Self> {
        match filter {
            FieldExpr::And(terms) => Self::all(terms.iter().map(Self::of_filter)),
            FieldExpr::Or(terms) => Self::any(terms.iter().map(Self::of_filter)),
            FieldExpr::Compare { op: CompareOp::Eq, left, right } => {
                [left, right].into_iter().find_map(|side| match &**side {
                    FieldExpr::Literal(Static::String(text)) => Some(Self::of_value(text)),
                    _ => None,
                })
            }
            FieldExpr::Phrase(phrase) => {
                Some(NameCondition::Text(Box::new(|name| phrase.find(name).is_some())))
            }
            // A pattern such as `.*` says nothing about the values of its field.
            FieldExpr::Match { negated: false, pattern, .. } if !pattern.is_match("x") => {
                let is_on_name = filter.fields().iter().all(|field| field.to_string() == "name");
                is_on_name.then(|| NameCondition::Text(Box::new(|name| pattern.is_match(name))))
            }
            _ => None,
        }
    }

    fn of_value(value: &'a str) -> Self {
        // Words such as `GET` or `/cart` are part of many names that have nothing to do with them,
        // unlike addresses and IDs.
        match value.contains(|character: char| character == '@' || character.is_ascii_digit()) {
            true => NameCondition::Contains(value),
            false => NameCondition::Equals(value),
        }
    }

    fn matches(&self, name: &str) -> bool {
        match self {
            NameCondition::All(parts) => parts.iter().all(|part| part.matches(name)),
            NameCondition::Any(parts) => parts.iter().any(|part| part.matches(name)),
            NameCondition::Equals(value) => name == DeletedNames::truncate_name(value),
            NameCondition::Contains(value) => {
                contains_word(name, DeletedNames::truncate_name(value))
            }
            NameCondition::Text(matches) => matches(name),
        }
    }
}

impl QueryCoordinator {
    /// The names in the rollups of `tenant` that pass a filter.
    ///
    /// # Errors
    /// [`ServiceError`] if a limit is exceeded, or if anything cannot be read.
    pub async fn find_names(
        &self,
        tenant: &TenantId,
        filter: &NameFilter<'_>,
    ) -> Result<BTreeSet<String>, ServiceError> {
        let mut names = self.counted_names(tenant).await?;
        names.retain(|name| filter.matches(name));
        Ok(names)
    }

    async fn counted_names(&self, tenant: &TenantId) -> Result<BTreeSet<String>, ServiceError> {
        let all_series = RollupSelection {
            step: RollupSelection::WHOLE_RANGE,
            histograms: FamilySet::NONE,
            ..RollupSelection::STORED
        };
        let found = self.rollups(std::slice::from_ref(tenant), &all_series).await?;
        require_complete(&found.missing)?;
        Ok(found.value.rollup.series().iter().flat_map(DeletedNames::names_in).collect())
    }

    /// Those of the `wanted` names that the traces bring into rollups.
    ///
    /// # Errors
    /// [`ServiceError`] if a trace cannot be looked up.
    pub async fn names_of_traces(
        &self,
        tenant: &TenantId,
        ids: &[TraceId],
        wanted: &BTreeSet<String>,
    ) -> Result<BTreeSet<String>, ServiceError> {
        let mut names = BTreeSet::new();
        if wanted.is_empty() {
            return Ok(names);
        }
        for chunk in ids.chunks(CONCURRENT_LOOKUPS) {
            let lookups = Vec::from_iter(chunk.iter().map(|id| self.names_of_trace(tenant, *id)));
            for of_trace in try_join_all(lookups).await? {
                names.extend(of_trace.intersection(wanted).cloned());
            }
        }
        names.retain(|name| is_deletable(name));
        Ok(names)
    }

    async fn names_of_trace(
        &self,
        tenant: &TenantId,
        id: TraceId,
    ) -> Result<BTreeSet<String>, ServiceError> {
        let found = self.trace(std::slice::from_ref(tenant), id, None, None).await?.value;
        let options = self.rollup_options();
        let count = move || {
            let mut builder = RollupBuilder::new(RollupSelection::STORED).with_options(options);
            if let Some(trace) = &found.trace {
                count_trace(trace, &mut builder).ok()?;
            }
            // Its memory has to stay reserved up to here.
            drop(found);
            Some(BTreeSet::from_iter(
                builder.take().series().iter().flat_map(DeletedNames::names_in),
            ))
        };
        // A trace that cannot be counted has brought no names.
        Ok(self.compute(count).await?.unwrap_or_default())
    }

    /// Deletes the incidents with those of the names that neither a stored trace nor a series has any
    /// more, because only deleted traces had them. Returns the IDs of the deletions.
    ///
    /// # Errors
    /// [`ServiceError`] if anything cannot be read.
    pub async fn delete_vanished_names(
        &self,
        tenant: &TenantId,
        names: BTreeSet<String>,
    ) -> Result<Vec<u64>, ServiceError> {
        // Most names are in a recent trace, which is far cheaper to find than all series.
        let mut vanished = self.unused_names(tenant, names).await?;
        if !vanished.is_empty() {
            let counted = self.counted_names(tenant).await?;
            vanished.retain(|name| !counted.contains(name));
        }
        self.delete_in_batches(tenant, &vanished).await
    }

    /// Deletes the series and incidents with those of the names that no stored trace has.
    ///
    /// # Errors
    /// [`ServiceError`] if anything cannot be read.
    pub async fn delete_unused_names(
        &self,
        tenant: &TenantId,
        names: BTreeSet<String>,
    ) -> Result<NameDeletionResult, ServiceError> {
        let count = names.len();
        let unused = self.unused_names(tenant, names).await?;
        let deletions = self.delete_in_batches(tenant, &unused).await?;
        Ok(NameDeletionResult { deletions, kept: count - unused.len() })
    }

    /// Those of the names that no stored trace has.
    async fn unused_names(
        &self,
        tenant: &TenantId,
        names: BTreeSet<String>,
    ) -> Result<Vec<String>, ServiceError> {
        let mut unused = Vec::new();
        for name in names {
            let query = query_for_name(&name, &self.context.config.rollups);
            let search = SearchRequest { query, limit: 1, ..SearchRequest::default() };
            let progress = SearchProgress::default();
            let found = self.search(std::slice::from_ref(tenant), &search, &progress).await?;
            if found.value.response.traces.is_empty() {
                require_complete(&found.missing)?;
                unused.push(name);
            }
        }
        Ok(unused)
    }

    async fn delete_in_batches(
        &self,
        tenant: &TenantId,
        names: &[String],
    ) -> Result<Vec<u64>, ServiceError> {
        let mut deletions = Vec::new();
        for names in names.chunks(DELETION_NAMES_MAX) {
            deletions.push(self.delete_names(tenant, names).await?);
        }
        Ok(deletions)
    }
}

/// The other names stand for many, or for none.
fn is_deletable(name: &str) -> bool {
    !["", DELETED_NAME, OVERFLOW_NAME].contains(&name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_goes_if_it_has_the_values_of_the_query() {
        for (query, matches) in [
            (r#"{ "JO@example.org" }"#, true),
            (r#"{ span.user = "jo@example.org" }"#, true),
            (r#"{ span.user = "o@example.org" }"#, false),
            (r#"{ span.user = "ann" || span.mail = "jo@example.org" }"#, true),
            (r#"{ status = error } || { name = "GET /user/jo@example.org" }"#, true),
            (r#"{ name =~ ".*jo@.*" }"#, true),
            (r#"{ name =~ ".*" }"#, false),
            (r#"{ span.method =~ "GET.*" }"#, false),
            (r#"{ span.method = "GET" }"#, false),
            (r#"{ span.route = "/user" }"#, false),
            (r#"{ span.user != "jo@example.org" }"#, false),
            (r#"{ "jo@example.org" && status = error }"#, false),
            (r#"{ "jo@example.org" } | count() > 1"#, false),
            ("{}", false),
        ] {
            let parsed = clew_traceql::parse(query).unwrap();
            let filter = NameFilter::new(&parsed);
            let is_match = filter.is_some_and(|it| it.matches("GET /user/jo@example.org"));
            assert_eq!(is_match, matches, "{query}");
        }
    }
}
