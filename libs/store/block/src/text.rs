//! The text index: finds the rows whose long or rare texts may match a regular expression.
//!
//! The term dictionary cannot do that, because it has only the start of a long text, and no rare
//! ones. Most of these texts differ in their IDs alone. So a document of the index is not a text but
//! a [template], with a list of the rows that have it. tantivy maps the
//! [tokens](tokenizer) of templates to documents and positions.
//!
//! A [`TextQuery`](query::TextQuery) has the literals that every match of an expression contains, as phrases of
//! tokens. Templates keep case and punctuation, so a phrase that touches no ID is decided exactly.

mod budget;
mod directory;
mod pattern;
mod phrase;
mod query;
mod searcher;
mod segment;
mod template;
mod tokenizer;
mod write;

pub(crate) use self::directory::TextDirectory;
pub use self::pattern::TextPattern;
pub(crate) use self::query::is_wildcard;
pub(crate) use self::searcher::{TextSearcher, TextTerms};
pub(crate) use self::template::{KeyTemplates, TemplateBudget};
pub(crate) use self::write::{TextIndexWriter, TextSections};

/// How sure it is that a text matches.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum MatchCertainty {
    /// It depends on what the template leaves out, or on more than the literals of the expression.
    Possible,
    Certain,
}

/// A word with fewer characters is opaque only if it contains a placeholder.
const OPAQUE_CHARS_MIN: usize = 16;

/// The length of the inner groups of a UUID, which often have no digit.
const UUID_GROUP_CHARS: usize = 4;
