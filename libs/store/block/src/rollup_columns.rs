//! Turns the rows of an index into the spans that rollups count.
//!
//! The block writer counts the rollup that is stored, and queries count the rows of heads and
//! blocks, also to subtract them from it. Both use this code, so they agree exactly.

use std::ops::ControlFlow;

use clew_rollup::{
    AttributeColumns, RollupBuilder, RollupField, RollupParent, RollupResource, RollupSpan,
    SpanTraits, StringId,
};
use clew_traceql::Static;

use crate::error::BlockError;
use crate::lookup::row_values::RowSelector;
use crate::lookup::source::TermSource;
use crate::rowset::row_set::{RowSet, ValueRows};
use crate::term::{
    DecodedTerm, KeyScope, SENDER_WEIGHT, STRING_BYTES_MAX, code, decode, intrinsic,
};

/// Receives a value and rows that have it. The value is decoded on demand, and is `None` if it is
/// not a scalar.
pub type RollupValueVisitor<'a> = dyn FnMut(&dyn Fn() -> Option<Static>, ValueRows<'_>) + 'a;

/// The fields of a span that have columns of their own.
#[derive(Debug, Clone, Copy)]
pub struct RollupRow {
    /// The ordinal of its resource.
    pub resource: u32,
    pub kind: u8,
    pub status: u8,
    pub start: u64,
    pub nanos: u64,
    pub bytes: u64,
    pub parent: RollupParent,
}

/// The names and attributes of some spans, which are numbered from zero.
#[derive(Debug)]
pub struct RollupColumns {
    /// By ordinal. Those without spans may be missing.
    resources: Vec<Option<RollupResource>>,
    names: Vec<StringId>,
    pub attributes: AttributeColumns,
}

impl RollupColumns {
    pub fn new(
        spans: usize,
        resources: Vec<Option<RollupResource>>,
        builder: &mut RollupBuilder,
    ) -> RollupColumns {
        let names = vec![builder.intern_text(""); spans];
        RollupColumns { resources, names, attributes: AttributeColumns::new(spans) }
    }

    /// Whether a field can matter for a span, once its name and the fields before it are set.
    #[inline]
    pub fn needs(&self, field: &RollupField, span: usize) -> bool {
        self.attributes.needs(field, span, self.names[span])
    }

    /// Gives some rows the value of a field, or without a field their name. `span_of` has the
    /// number of a row's span.
    #[inline]
    pub fn set(
        &mut self,
        field: Option<&RollupField>,
        value: &dyn Fn() -> Option<Static>,
        rows: ValueRows<'_>,
        span_of: impl Fn(u32) -> Option<usize>,
        builder: &mut RollupBuilder,
    ) {
        let Some(field) = field else {
            if let Some(Static::String(text)) = value() {
                let name = builder.operation(&text);
                rows.for_each(|row| span_of(row).into_iter().for_each(|at| self.names[at] = name));
            }
            return;
        };
        // Nearly every span may have another value of a fallback, and few of them need it.
        let is_fallback = field.role().is_some_and(|role| role.is_fallback());
        let mut interned = None;
        rows.for_each(|row| {
            if matches!(interned, Some(None)) {
                return;
            }
            let Some(span) = span_of(row) else { return };
            if interned.is_none() && (!is_fallback || self.needs(field, span)) {
                interned = Some(builder.attribute_value(field, value().as_ref()));
            }
            if let Some(Some(value)) = interned {
                self.attributes.set(field, span, value, builder);
            }
        });
    }

    /// The span with a number. `None` if its resource is missing.
    #[inline]
    pub fn span(
        &self,
        number: usize,
        RollupRow { resource, kind, status, start, nanos, bytes, parent }: RollupRow,
        builder: &mut RollupBuilder,
    ) -> Option<RollupSpan> {
        let resource = (*self.resources.get(resource as usize)?)?;
        let mut span = RollupSpan {
            service: resource.service,
            name: self.names[number],
            kind,
            status,
            start,
            nanos,
            bytes,
            parent,
            peer: None,
            dimensions: None,
            traits: SpanTraits::default(),
        };
        builder.complete_span(&mut span, resource, &self.attributes, number);
        Some(span)
    }
}

/// See [`IndexedValues::rollup_values`](crate::IndexedValues::rollup_values).
pub(crate) fn visit_rollup_values(
    source: &impl TermSource,
    field: Option<&RollupField>,
    within: Option<&RowSet>,
    visit: &mut RollupValueVisitor<'_>,
) -> Result<RowSet, BlockError> {
    let (scope, name) = match field.map(|field| field.attribute.as_deref()) {
        None => (KeyScope::Intrinsic, intrinsic::NAMES[intrinsic::NAME as usize]),
        Some(None) => (KeyScope::Intrinsic, SENDER_WEIGHT),
        Some(Some(attribute)) => (KeyScope::Span, attribute),
    };
    let Some(key) = source.key(scope, name.as_bytes()) else { return Ok(RowSet::new()) };
    let selector = within.map(RowSelector::new);
    let mut select = |value: &dyn Fn() -> Option<Static>, rows: ValueRows<'_>| match &selector {
        Some(selector) => selector.visit(rows, |rows| {
            if !rows.is_empty() {
                visit(value, rows);
            }
        }),
        None => visit(value, rows),
    };
    let knows_rare_texts = field.is_some_and(RollupField::names_peer)
        && source.visit_peer_texts(key.handle, &mut |text, rows| {
            select(&|| Some(Static::string(text)), ValueRows::List(rows));
        });
    source.visit_terms(key.handle, None, &mut |term| {
        source.visit_rows(&term.address, &mut |rows| {
            select(&|| scalar(term.code, term.value), rows)
        })?;
        Ok(ControlFlow::Continue(()))
    })?;
    // A weight or a port may have so many values that they are not terms.
    for type_code in [code::INT, code::FLOAT] {
        source.visit_rare_numbers(key.handle, type_code, &mut |row, number| {
            if within.is_none_or(|within| within.contains(row)) {
                visit(&|| scalar(type_code, &number.to_be_bytes()), ValueRows::One(row));
            }
        })?;
    }
    let mut unknown =
        if knows_rare_texts { RowSet::new() } else { source.rare_text_rows(key.handle)? };
    if let Some(within) = within {
        unknown.intersect(within);
    }
    Ok(unknown)
}

/// The value of a term, unless it is an element of an array. Of a long string, the counting rules
/// only read the beginning.
fn scalar(type_code: u8, bytes: &[u8]) -> Option<Static> {
    match decode(type_code, bytes).filter(|_| type_code & code::ARRAY == 0)? {
        DecodedTerm::Value(value) => Some(value),
        // It may have been cut within a character.
        DecodedTerm::Long => {
            Some(Static::string(bytes.get(..STRING_BYTES_MAX)?.utf8_chunks().next()?.valid()))
        }
        DecodedTerm::Incomparable => None,
    }
}
