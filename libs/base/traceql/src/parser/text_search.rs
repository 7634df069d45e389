//! Recognizes phrases and wildcards. Both are written like something else, a string and an
//! attribute, and only their place in an expression tells them apart.

use super::{PATTERNS_MAX, ParseMode, ParseResult, Parser};
use crate::ast::FieldExpr;
use crate::error::ErrorAtOffset;
use crate::lexer::Token;
use crate::phrase::Phrase;
use crate::value::Static;

impl Parser {
    /// Turns a condition into a phrase if it is a string. Read leniently, an invalid phrase stays a
    /// string, and so counts as a condition of the wrong type.
    pub(super) fn resolve_phrase(
        &mut self,
        offset: usize,
        condition: &mut FieldExpr,
    ) -> ParseResult<()> {
        let FieldExpr::Literal(Static::String(text)) = condition else { return Ok(()) };
        let phrase = if self.patterns < PATTERNS_MAX {
            Phrase::new(text).map_err(|error| error.to_string())
        } else {
            Err(format!("more than {PATTERNS_MAX} regular expressions and phrases"))
        };
        match phrase {
            Ok(phrase) => {
                self.patterns += 1;
                *condition = FieldExpr::Phrase(phrase);
                Ok(())
            }
            Err(_) if self.mode == ParseMode::Lenient => Ok(()),
            Err(message) => Err(ErrorAtOffset::new(offset, message)),
        }
    }

    /// Turns an operand that begins at the token `first` into a wildcard if it is written as one.
    pub(super) fn resolve_wildcard(&self, first: usize, operand: FieldExpr) -> FieldExpr {
        let FieldExpr::Field(_) = operand else { return operand };
        let mut tokens = self.tokens.iter().skip(first).map(|spanned| &spanned.token);
        match tokens.find(|token| **token != Token::Symbol("(")) {
            Some(Token::Wildcard(scope)) => FieldExpr::Wildcard(*scope),
            _ => operand,
        }
    }

    /// The same for the sides of a comparison, each given with its first token. A wildcard can only
    /// be compared with a value.
    pub(super) fn resolve_compared_wildcard(
        &self,
        (left_first, left): (usize, FieldExpr),
        (right_first, right): (usize, FieldExpr),
    ) -> (FieldExpr, FieldExpr) {
        let is_value =
            |side: &FieldExpr| matches!(side, FieldExpr::Literal(value) if !value.is_nil());
        if is_value(&right) {
            (self.resolve_wildcard(left_first, left), right)
        } else if is_value(&left) {
            (left, self.resolve_wildcard(right_first, right))
        } else {
            (left, right)
        }
    }
}
