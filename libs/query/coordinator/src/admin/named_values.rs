//! Finds the names in rollups and incidents that have the values of a deletion by query. These outlive
//! their spans, so deleting traces does not reach them.

use std::collections::BTreeSet;

use clew_catalog::DELETION_NAMES_MAX;
use clew_engine::{DELETED_NAME, DeletedNames};
use clew_model::TenantId;
use clew_rollup::{FamilySet, OVERFLOW_NAME, RollupSelection};
use clew_runtime::ServiceError;
use clew_traceql::ast::{PipelineStage, QueryBody, SpansetExpr, SpansetOp};
use clew_traceql::{CompareOp, FieldExpr, Query, Static};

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
        !["", DELETED_NAME, OVERFLOW_NAME].contains(&name) && self.0.matches(name)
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
        let all_series = RollupSelection {
            step: RollupSelection::WHOLE_RANGE,
            histograms: FamilySet::NONE,
            ..RollupSelection::STORED
        };
        let found = self.rollups(std::slice::from_ref(tenant), &all_series).await?;
        require_complete(&found.missing)?;
        let names = found.value.rollup.series().iter().flat_map(DeletedNames::names_in).collect();
        Ok(BTreeSet::into_iter(names).filter(|name: &String| filter.matches(name)).collect())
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
        let (mut result, mut unused) = (NameDeletionResult::default(), Vec::new());
        for name in names {
            let query = query_for_name(&name, &self.context.config.rollups);
            let search = SearchRequest { query, limit: 1, ..SearchRequest::default() };
            let progress = SearchProgress::default();
            let found = self.search(std::slice::from_ref(tenant), &search, &progress).await?;
            require_complete(&found.missing)?;
            match found.value.response.traces.is_empty() {
                true => unused.push(name),
                false => result.kept += 1,
            }
        }
        for names in unused.chunks(DELETION_NAMES_MAX) {
            result.deletions.push(self.delete_names(tenant, names).await?);
        }
        Ok(result)
    }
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
