//! A query on its way through a process, which parses or prints it once.

use std::fmt::{self, Debug, Formatter};
use std::sync::Arc;

use crate::ast::Query;
use crate::error::ParseError;
use crate::parser::parse;

/// The tree of a query, and the text from which another process gets the same tree. Cheap to clone.
///
/// An invalid text keeps its error, so that a request reports it when it is planned.
#[derive(Clone)]
pub struct ParsedQuery(Arc<(String, Result<Query, ParseError>)>);

impl ParsedQuery {
    /// # Errors
    /// Those of [`parse`].
    pub fn tree(&self) -> Result<&Query, ParseError> {
        self.0.1.as_ref().map_err(ParseError::clone)
    }

    /// As its author wrote it, or as its tree prints.
    pub fn text(&self) -> &str {
        &self.0.0
    }

    pub fn is_blank(&self) -> bool {
        self.text().trim().is_empty()
    }
}

impl From<String> for ParsedQuery {
    fn from(text: String) -> ParsedQuery {
        let tree = parse(&text);
        ParsedQuery(Arc::new((text, tree)))
    }
}

impl From<&str> for ParsedQuery {
    fn from(text: &str) -> ParsedQuery {
        text.to_owned().into()
    }
}

impl From<Query> for ParsedQuery {
    fn from(tree: Query) -> ParsedQuery {
        ParsedQuery(Arc::new((tree.to_string(), Ok(tree))))
    }
}

impl Default for ParsedQuery {
    fn default() -> ParsedQuery {
        "".into()
    }
}

impl PartialEq for ParsedQuery {
    fn eq(&self, other: &ParsedQuery) -> bool {
        self.text() == other.text()
    }
}

impl Eq for ParsedQuery {}

impl Debug for ParsedQuery {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        Debug::fmt(self.text(), f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ast::{FieldExpr, MetricsFunction, MetricsQuery};
    use crate::{CompareOp, FieldRef, Intrinsic, Static};

    #[test]
    fn the_text_of_a_built_query_gives_the_same_tree() {
        let duration = FieldRef::intrinsic(Intrinsic::Duration);
        let filter = FieldExpr::and([
            FieldExpr::or(
                ["a", "b\"c"].map(|id| FieldExpr::equals(FieldRef::attribute(None, "x y"), id)),
            ),
            FieldExpr::compare(duration, CompareOp::Gt, Static::Duration(60_000_000_001)),
        ]);
        let count = MetricsQuery::new(filter.clone(), MetricsFunction::CountOverTime);
        for built in [Query::filter(filter), Query::metrics(count)].map(ParsedQuery::from) {
            assert_eq!(ParsedQuery::from(built.text()).tree(), built.tree());
        }
    }
}
