//! A sorted set of attribute names by scope, of limited size.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use clew_proto::query::v1::tag_names_response::Scope as ScopeMessage;
use clew_proto::query::v1::{Inspected, TagNamesResponse};
use clew_traceql::plan::AttributeScope;

use super::bounded::{BoundedSet, SizedEntry};
use super::collect::TagCollector;
use crate::QueryError;
use crate::engine::{QueryLimits, add_inspected};
use crate::eval::trace_view::SpanRef;
use crate::select::candidates::TraceSelection;
use crate::source::SpanSource;

/// The first names of each scope that fit.
#[derive(Debug, Clone)]
pub(super) struct TagNameSet {
    scope_filter: Option<AttributeScope>,
    /// Requested number of names per scope, or 0 for all.
    limit: u32,
    empty: BoundedSet<Arc<str>>,
    names: BTreeMap<AttributeScope, BoundedSet<Arc<str>>>,
}

impl SizedEntry for Arc<str> {
    fn bytes(&self) -> u64 {
        self.len() as u64
    }
}

impl TagNameSet {
    pub(super) fn new(
        scope_filter: Option<AttributeScope>,
        limit: u32,
        limits: &QueryLimits,
    ) -> TagNameSet {
        let empty = BoundedSet::new(limits.tags_max(limit), limits.tags_bytes_max);
        TagNameSet { scope_filter, limit, empty, names: BTreeMap::new() }
    }

    pub(super) fn insert(&mut self, scope: AttributeScope, name: &str) {
        let names = self.names.entry(scope).or_insert_with(|| self.empty.empty_clone());
        names.insert(Arc::from(name));
    }

    pub(super) fn into_response(mut self, inspected: Inspected) -> TagNamesResponse {
        let cut = self.names.values().any(|names| names.is_truncated(self.limit));
        let scopes = AttributeScope::ALL.into_iter().filter_map(|scope| {
            let names = self.names.remove(&scope).filter(|names| !names.is_empty())?;
            let tags = names.into_members().map(|name| name.to_string()).collect();
            Some(ScopeMessage { name: scope.as_str().to_owned(), tags })
        });
        TagNamesResponse {
            scopes: scopes.collect(),
            inspected: Some(inspected),
            cut,
            ..TagNamesResponse::default()
        }
    }
}

#[async_trait]
impl TagCollector for TagNameSet {
    /// An index can list the names of all its rows, but not of a subset.
    async fn add_from_index(
        &mut self,
        source: &dyn SpanSource,
        within: Option<&Arc<TraceSelection>>,
    ) -> Result<bool, QueryError> {
        if within.is_some() {
            return Ok(false);
        }
        for (scope, name) in source.tag_names(self.scope_filter).await? {
            self.insert(scope, &name);
        }
        Ok(true)
    }

    fn add_span(&mut self, span: &SpanRef<'_, '_>) {
        for scope in AttributeScope::ALL {
            if self.scope_filter.is_none_or(|scope_filter| scope_filter == scope) {
                span.each_attribute(scope, &mut |pair| self.insert(scope, pair.key));
            }
        }
    }

    fn empty_clone(&self) -> TagNameSet {
        let TagNameSet { scope_filter, limit, ref empty, .. } = *self;
        TagNameSet { scope_filter, limit, empty: empty.empty_clone(), names: BTreeMap::new() }
    }

    fn merge_from(&mut self, other: TagNameSet) {
        for (scope, names) in other.names {
            self.names.entry(scope).or_insert_with(|| self.empty.empty_clone()).merge(names);
        }
    }
}

/// Merges and sorts the names of all responses, with at most `limit` per scope unless that is zero.
pub fn merge_tag_names(
    responses: impl IntoIterator<Item = TagNamesResponse>,
    limit: u32,
) -> TagNamesResponse {
    let mut merged = TagNameSet::new(None, limit, &QueryLimits::default());
    let (mut inspected, mut cut) = (Inspected::default(), false);
    for response in responses {
        cut |= response.cut;
        for part in &response.scopes {
            if let Some(scope) = AttributeScope::from_word(&part.name) {
                part.tags.iter().for_each(|name| merged.insert(scope, name));
            }
        }
        if let Some(part) = &response.inspected {
            add_inspected(&mut inspected, part);
        }
    }
    let merged = merged.into_response(inspected);
    TagNamesResponse { cut: cut || merged.cut, ..merged }
}
