//! Parses field expressions, which appear between braces.

use super::{ParseMode, ParseResult, Parser, Precedence, TreeWithHeight, word_literal};
use crate::ast::{ArithmeticOp, FieldExpr};
use crate::check;
use crate::error::ErrorAtOffset;
use crate::field::FieldRef;
use crate::lexer::Token;
use crate::tags::drop_true_terms;
use crate::value::{CompareOp, Static};

type FieldExprWithHeight = TreeWithHeight<FieldExpr>;

impl Parser {
    /// `{ expr }` or `{}`.
    pub(super) fn parse_braced_filter(&mut self) -> ParseResult<FieldExpr> {
        self.expect("{")?;
        if self.eat("}") {
            return Ok(FieldExpr::TRUE);
        }
        let offset = self.offset();
        let mut filter = self.parse_field_expr()?.tree;
        self.resolve_phrase(offset, &mut filter)?;
        let result = self.check(offset, || check::check_filter(&filter));
        if self.mode == ParseMode::Lenient {
            filter = if result.is_ok() { drop_true_terms(filter) } else { FieldExpr::TRUE };
            if *self.peek() == Token::End {
                return Ok(filter);
            }
        } else {
            result?;
        }
        self.expect("}")?;
        Ok(filter)
    }

    /// A whole expression: terms joined by `&&` and `||`.
    pub(super) fn parse_field_expr(&mut self) -> ParseResult<FieldExprWithHeight> {
        let start = self.offset();
        let mut left = self.parse_term()?;
        let mut joined = false;
        while let Some(symbol @ ("&&" | "||")) = self.peek_symbol() {
            let offset = self.offset();
            self.advance();
            if !joined {
                self.check_term(start, &mut left)?;
                joined = true;
            }
            let right_start = self.offset();
            let mut right = self.parse_term()?;
            self.check_term(right_start, &mut right)?;
            left = self.join(offset, symbol == "&&", left, right)?;
        }
        Ok(left)
    }

    /// A term of a conjunction or disjunction must be boolean.
    fn check_term(&mut self, offset: usize, term: &mut FieldExprWithHeight) -> ParseResult<()> {
        self.resolve_phrase(offset, &mut term.tree)?;
        match self.check(offset, || check::check_term(&term.tree)) {
            Err(_) if self.mode == ParseMode::Lenient => {
                term.tree = FieldExpr::TRUE;
                Ok(())
            }
            result => result,
        }
    }

    fn join(
        &self,
        offset: usize,
        all: bool,
        left: FieldExprWithHeight,
        right: FieldExprWithHeight,
    ) -> ParseResult<FieldExprWithHeight> {
        // A chain of one operator stays flat, so that a list of any length is allowed.
        let flat = |tree: &FieldExpr| match tree {
            FieldExpr::And(_) => all,
            FieldExpr::Or(_) => !all,
            _ => false,
        };
        let under = |expr: &FieldExprWithHeight| {
            if flat(&expr.tree) { expr.height - 1 } else { expr.height }
        };
        let height = under(&left).max(under(&right));
        let terms = [left.tree, right.tree];
        let tree = if all { FieldExpr::and(terms) } else { FieldExpr::or(terms) };
        self.check_height(offset, tree, height)
    }

    /// One term. Read leniently, a term that is cut off or wrong is true.
    fn parse_term(&mut self) -> ParseResult<FieldExprWithHeight> {
        if self.mode != ParseMode::Lenient {
            return self.parse_operators(Precedence::Compare);
        }
        let (start, depth) = (self.at, self.depth);
        let term = self.parse_operators(Precedence::Compare);
        self.depth = depth;
        let complete = matches!(self.peek(), Token::Symbol("&&" | "||" | ")" | "}") | Token::End);
        match term {
            Ok(term) if complete => Ok(term),
            _ => {
                self.at = start;
                self.skip_term();
                Ok(TreeWithHeight { tree: FieldExpr::TRUE, height: 1 })
            }
        }
    }

    /// Skips to the end of an invalid term.
    fn skip_term(&mut self) {
        let mut open = 0usize;
        loop {
            match self.peek() {
                Token::End | Token::Symbol("}") => return,
                Token::Symbol("&&" | "||") if open == 0 => return,
                Token::Symbol("(") => open += 1,
                Token::Symbol(")") if open > 0 => open -= 1,
                Token::Symbol(")") if self.depth > 0 => return,
                _ => {}
            }
            self.advance();
        }
    }

    /// Operators that bind at least as tightly as `min_precedence`.
    fn parse_operators(&mut self, min_precedence: Precedence) -> ParseResult<FieldExprWithHeight> {
        let (start, first) = (self.offset(), self.at);
        let mut left = self.parse_prefix()?;
        while let Some(symbol) = self.peek_symbol() {
            let Some(level) = Precedence::from_operator(symbol)
                .filter(|l| *l >= min_precedence && *l > Precedence::Logic)
            else {
                break;
            };
            let offset = self.offset();
            self.advance();
            left = if let "=~" | "!~" = symbol {
                left.tree = self.resolve_wildcard(first, left.tree);
                self.parse_matching(start, symbol == "!~", left)?
            } else if level == Precedence::Compare {
                self.parse_comparison(offset, symbol, first, left)?
            } else {
                self.parse_arithmetic(offset, level, symbol, left)?
            };
        }
        Ok(left)
    }

    fn parse_matching(
        &mut self,
        start: usize,
        negated: bool,
        left: FieldExprWithHeight,
    ) -> ParseResult<FieldExprWithHeight> {
        let pattern = self.parse_pattern()?;
        self.check(start, || check::check_matching(&left.tree))?;
        let tree = FieldExpr::Match { negated, value: Box::new(left.tree), pattern };
        self.check_height(start, tree, left.height)
    }

    fn parse_comparison(
        &mut self,
        offset: usize,
        symbol: &str,
        left_first: usize,
        left: FieldExprWithHeight,
    ) -> ParseResult<FieldExprWithHeight> {
        let Some(op) = CompareOp::ALL.into_iter().find(|op| op.as_str() == symbol) else {
            let message = format!("operator `{symbol}` cannot compare fields");
            return Err(ErrorAtOffset::new(offset, message));
        };
        let right_first = self.at;
        let right = self.nested(|parser| parser.parse_operators(Precedence::Compare.tighter()))?;
        self.check(offset, || check::check_comparison(op, &left.tree, &right.tree))?;
        let height = left.height.max(right.height);
        let (left, right) =
            self.resolve_compared_wildcard((left_first, left.tree), (right_first, right.tree));
        let (left, right) = (Box::new(left), Box::new(right));
        self.check_height(offset, FieldExpr::Compare { op, left, right }, height)
    }

    fn parse_arithmetic(
        &mut self,
        offset: usize,
        level: Precedence,
        symbol: &str,
        left: FieldExprWithHeight,
    ) -> ParseResult<FieldExprWithHeight> {
        let Some(op) = ArithmeticOp::ALL.into_iter().find(|op| op.as_str() == symbol) else {
            return Err(ErrorAtOffset::new(offset, format!("unexpected `{symbol}`")));
        };
        let min_precedence = if level == Precedence::Power { level } else { level.tighter() };
        let right = self.nested(|parser| parser.parse_operators(min_precedence))?;
        self.check(offset, || check::check_arithmetic(op, &left.tree, &right.tree))?;
        let height = left.height.max(right.height);
        let (left, right) = (Box::new(left.tree), Box::new(right.tree));
        self.check_height(offset, FieldExpr::Arithmetic { op, left, right }, height)
    }

    fn parse_prefix(&mut self) -> ParseResult<FieldExprWithHeight> {
        let offset = self.offset();
        match self.peek_symbol() {
            Some("!") => {
                self.advance();
                let mut inner =
                    self.nested(|parser| parser.parse_operators(Precedence::Product))?;
                self.resolve_phrase(offset, &mut inner.tree)?;
                self.check(offset, || check::check_not(&inner.tree))?;
                self.check_height(offset, FieldExpr::Not(Box::new(inner.tree)), inner.height)
            }
            Some("-") => {
                self.advance();
                self.parse_negative(offset)
            }
            Some("(") => {
                self.advance();
                let inner = self.nested(Parser::parse_field_expr)?;
                if self.mode != ParseMode::Lenient || !self.is_cut_off() {
                    self.expect(")")?;
                }
                Ok(inner)
            }
            _ => self.parse_primary(),
        }
    }

    /// Whether the text ends before open parentheses are closed.
    fn is_cut_off(&self) -> bool {
        matches!(self.peek(), Token::End | Token::Symbol("}"))
    }

    fn parse_negative(&mut self, offset: usize) -> ParseResult<FieldExprWithHeight> {
        // The smallest integer has no positive counterpart, so it cannot be parsed and then
        // negated.
        const SMALLEST: u64 = i64::MIN.unsigned_abs();
        let smallest = match self.peek() {
            Token::Int(SMALLEST) => Some(Static::Int(i64::MIN)),
            Token::Duration(SMALLEST) => Some(Static::Duration(i64::MIN)),
            _ => None,
        };
        if let Some(value) = smallest {
            self.advance();
            return Ok(TreeWithHeight { tree: FieldExpr::Literal(value), height: 1 });
        }
        let inner = self.nested(|parser| parser.parse_operators(Precedence::Product))?;
        self.check(offset, || check::check_negate(&inner.tree))?;
        self.check_height(offset, inner.tree.negate(), inner.height)
    }

    fn parse_primary(&mut self) -> ParseResult<FieldExprWithHeight> {
        if let Some(field) = self.parse_optional_field(0)? {
            return Ok(TreeWithHeight { tree: FieldExpr::Field(field), height: 1 });
        }
        match self.peek() {
            Token::Word(word) if word_literal(word).is_none() => {
                Err(self.unknown_identifier_error(word))
            }
            Token::Int(_)
            | Token::Duration(_)
            | Token::Float(_)
            | Token::String(_)
            | Token::Word(_) => {
                Ok(TreeWithHeight { tree: FieldExpr::Literal(self.parse_literal()?), height: 1 })
            }
            _ => Err(self.unexpected("a field, a constant or `(`")),
        }
    }

    /// `(expr)` as the argument of a function. `hint` is for those who write more.
    pub(super) fn parse_argument(&mut self, hint: &str) -> ParseResult<FieldExpr> {
        self.expect("(")?;
        let expr = self.parse_field_expr()?.tree;
        self.close_arguments(hint)?;
        Ok(expr)
    }

    /// Fields up to the closing parenthesis.
    pub(super) fn parse_field_list(&mut self) -> ParseResult<Vec<FieldRef>> {
        self.expect("(")?;
        let mut fields = vec![self.parse_field_ref()?];
        while self.eat(",") {
            fields.push(self.parse_field_ref()?);
        }
        self.close_arguments("select() takes fields, as in `select(.a, .b)`")?;
        Ok(fields)
    }
}
