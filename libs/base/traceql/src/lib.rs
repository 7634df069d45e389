//! TraceQL: text to AST to checked query to logical plan, and the evaluation of a filter on a span.
//!
//! Pure: no clock, no I/O, no async runtime. Semantics follow Grafana Tempo's TraceQL; where Tempo
//! has a bug, `docs/reference/traceql.md` says what Clew does instead.
//!
//! [`parse`] turns text into a checked [`Query`], which prints as text that parses to the same
//! query. [`SpanFilter`] decides whether a span, seen through [`SpanValues`], matches; its
//! [`Prefilter`] is what an index can do beforehand, always a superset.
//!
//! ```
//! use clew_traceql::{FieldExpr, ParseError, SpanFilter, parse};
//!
//! let query = parse("{ span.http.status_code >= 500 && name =~ `GET .*` }")?;
//! let filter = SpanFilter::new(query.as_filter().unwrap_or(&FieldExpr::TRUE));
//! assert!(!filter.is_never());
//! # Ok::<(), ParseError>(())
//! ```

pub mod ast;
mod check;
pub mod conditions;
mod error;
pub mod eval;
mod field;
mod function;
pub mod ids;
mod lexer;
mod literals;
mod normalize;
mod parsed;
mod parser;
mod pattern;
mod phrase;
pub mod plan;
mod print;
mod referenced;
pub mod series;
mod tags;
pub mod value;

pub use ast::{FieldExpr, Query};
pub use check::{COMPARE_TOP_MAX, GROUP_FIELDS_BUCKETED_MAX, GROUP_FIELDS_MAX};
pub use error::{EvalError, ParseError};
pub use eval::{SpanFilter, SpanValues};
pub use field::{FieldRef, ModelCallField, ValueType, WILDCARD};
pub use function::FieldFunction;
pub use literals::text_pattern;
pub use parsed::ParsedQuery;
pub use parser::{
    DEPTH_MAX, PATTERNS_MAX, QUERY_BYTES_MAX, parse, parse_field, parse_unchecked, parse_unfinished,
};
pub use pattern::{PatternError, RegexPattern};
pub use phrase::{PHRASE_BYTES_MAX, Phrase, PhraseChar, PhraseError};
pub use plan::{
    AnyFieldCondition, AttributeScope, FieldCondition, Intrinsic, Prefilter, ScopedField,
    ValuePredicate, prefilter,
};
pub use referenced::{QueryPart, referenced_fields};
pub use tags::tag_filter;
pub use value::{CompareOp, SpanKind, SpanStatus, Static, compare, compare_any};
