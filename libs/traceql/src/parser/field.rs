//! Expressions over one span: what stands between braces.

use super::{ParseMode, ParseResult, Parser, Precedence, TreeWithHeight, signed, word_literal};
use crate::ast::{ArithmeticOp, FieldExpr};
use crate::check;
use crate::error::ErrorAtOffset;
use crate::field::FieldRef;
use crate::lexer::Token;
use crate::tags::simplified;
use crate::value::{CompareOp, Static};

type FieldExprWithHeight = TreeWithHeight<FieldExpr>;

impl Parser {
    /// `{ expr }` or `{}`.
    pub(super) fn braced_filter(&mut self) -> ParseResult<FieldExpr> {
        self.expect("{")?;
        if self.eat("}") {
            return Ok(FieldExpr::TRUE);
        }
        let offset = self.offset();
        let mut filter = self.field_expr()?.tree;
        let verdict = self.check(offset, || check::filter(&filter));
        if self.mode == ParseMode::Lenient {
            filter = if verdict.is_ok() { simplified(filter) } else { FieldExpr::TRUE };
            if *self.peek() == Token::End {
                return Ok(filter);
            }
        } else {
            verdict?;
        }
        self.expect("}")?;
        Ok(filter)
    }

    /// A whole expression: terms joined by `&&` and `||`.
    pub(super) fn field_expr(&mut self) -> ParseResult<FieldExprWithHeight> {
        let start = self.offset();
        let mut left = self.term()?;
        let mut joined = false;
        while let Some(symbol @ ("&&" | "||")) = self.peek_symbol() {
            let offset = self.offset();
            self.advance();
            if !joined {
                self.check_term(start, &mut left)?;
                joined = true;
            }
            let right_start = self.offset();
            let mut right = self.term()?;
            self.check_term(right_start, &mut right)?;
            left = self.join(offset, symbol == "&&", left, right)?;
        }
        Ok(left)
    }

    /// A term of a conjunction or disjunction must be boolean.
    fn check_term(&self, offset: usize, term: &mut FieldExprWithHeight) -> ParseResult<()> {
        match self.check(offset, || check::term(&term.tree)) {
            Err(_) if self.mode == ParseMode::Lenient => {
                term.tree = FieldExpr::TRUE;
                Ok(())
            }
            verdict => verdict,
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
        let tree = match (left.tree, right.tree) {
            // Extended in place: rebuilding the list for every term would be quadratic.
            (FieldExpr::And(mut terms), right) if all => {
                match right {
                    FieldExpr::And(inner) => terms.extend(inner),
                    other => terms.push(other),
                }
                FieldExpr::And(terms)
            }
            (FieldExpr::Or(mut terms), right) if !all => {
                match right {
                    FieldExpr::Or(inner) => terms.extend(inner),
                    other => terms.push(other),
                }
                FieldExpr::Or(terms)
            }
            (left, right) if all => FieldExpr::and([left, right]),
            (left, right) => FieldExpr::or([left, right]),
        };
        self.check_height(offset, tree, height)
    }

    /// One term. Read leniently, a term that is cut off or wrong is true.
    fn term(&mut self) -> ParseResult<FieldExprWithHeight> {
        if self.mode != ParseMode::Lenient {
            return self.operators(Precedence::Compare);
        }
        let (start, depth) = (self.at, self.depth);
        let term = self.operators(Precedence::Compare);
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

    /// Goes to the end of a term that makes no sense.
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

    /// Operators that bind at least as tightly as `least`.
    fn operators(&mut self, least: Precedence) -> ParseResult<FieldExprWithHeight> {
        let start = self.offset();
        let mut left = self.prefix()?;
        while let Some(symbol) = self.peek_symbol() {
            let Some(level) =
                Precedence::from_operator(symbol).filter(|l| *l >= least && *l > Precedence::Logic)
            else {
                break;
            };
            let offset = self.offset();
            self.advance();
            left = if let "=~" | "!~" = symbol {
                self.matching(start, symbol == "!~", left)?
            } else if level == Precedence::Compare {
                self.comparison(offset, symbol, left)?
            } else {
                self.arithmetic(offset, level, symbol, left)?
            };
        }
        Ok(left)
    }

    fn matching(
        &mut self,
        start: usize,
        negated: bool,
        left: FieldExprWithHeight,
    ) -> ParseResult<FieldExprWithHeight> {
        let pattern = self.pattern()?;
        self.check(start, || check::matching(&left.tree))?;
        let tree = FieldExpr::Match { negated, value: Box::new(left.tree), pattern };
        self.check_height(start, tree, left.height)
    }

    fn comparison(
        &mut self,
        offset: usize,
        symbol: &str,
        left: FieldExprWithHeight,
    ) -> ParseResult<FieldExprWithHeight> {
        let Some(op) = CompareOp::ALL.into_iter().find(|op| op.as_str() == symbol) else {
            let message = format!("operator `{symbol}` cannot compare fields");
            return Err(ErrorAtOffset::new(offset, message));
        };
        let right = self.nested(|parser| parser.operators(Precedence::Compare.tighter()))?;
        self.check(offset, || check::comparison(op, &left.tree, &right.tree))?;
        let height = left.height.max(right.height);
        let (left, right) = (Box::new(left.tree), Box::new(right.tree));
        self.check_height(offset, FieldExpr::Compare { op, left, right }, height)
    }

    fn arithmetic(
        &mut self,
        offset: usize,
        level: Precedence,
        symbol: &str,
        left: FieldExprWithHeight,
    ) -> ParseResult<FieldExprWithHeight> {
        let Some(op) = ArithmeticOp::ALL.into_iter().find(|op| op.as_str() == symbol) else {
            return Err(ErrorAtOffset::new(offset, format!("unexpected `{symbol}`")));
        };
        let least = if level == Precedence::Power { level } else { level.tighter() };
        let right = self.nested(|parser| parser.operators(least))?;
        self.check(offset, || check::arithmetic(op, &left.tree, &right.tree))?;
        let height = left.height.max(right.height);
        let (left, right) = (Box::new(left.tree), Box::new(right.tree));
        self.check_height(offset, FieldExpr::Arithmetic { op, left, right }, height)
    }

    fn prefix(&mut self) -> ParseResult<FieldExprWithHeight> {
        let offset = self.offset();
        match self.peek_symbol() {
            Some("!") => {
                self.advance();
                let inner = self.nested(|parser| parser.operators(Precedence::Product))?;
                self.check(offset, || check::not(&inner.tree))?;
                self.check_height(offset, FieldExpr::Not(Box::new(inner.tree)), inner.height)
            }
            Some("-") => {
                self.advance();
                self.negative(offset)
            }
            Some("(") => {
                self.advance();
                let inner = self.nested(Parser::field_expr)?;
                if self.mode != ParseMode::Lenient || !self.is_cut_off() {
                    self.expect(")")?;
                }
                Ok(inner)
            }
            _ => self.primary(),
        }
    }

    /// Whether the text ends before open parentheses are closed.
    fn is_cut_off(&self) -> bool {
        matches!(self.peek(), Token::End | Token::Symbol("}"))
    }

    fn negative(&mut self, offset: usize) -> ParseResult<FieldExprWithHeight> {
        // The smallest integer has no positive counterpart that a token could become first.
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
        let inner = self.nested(|parser| parser.operators(Precedence::Product))?;
        self.check(offset, || check::negate(&inner.tree))?;
        self.check_height(offset, inner.tree.negate(), inner.height)
    }

    fn primary(&mut self) -> ParseResult<FieldExprWithHeight> {
        let offset = self.offset();
        if let Some(field) = self.field_token()? {
            self.advance();
            self.check(offset, || check::field(&field))?;
            return Ok(TreeWithHeight { tree: FieldExpr::Field(field), height: 1 });
        }
        let value = match self.peek().clone() {
            Token::Int(value) => Static::Int(signed(value, false, offset)?),
            Token::Duration(value) => Static::Duration(signed(value, false, offset)?),
            Token::Float(value) => Static::Float(value),
            Token::String(text) => Static::String(text),
            Token::Word(word) => match word_literal(&word) {
                Some(value) => value,
                None => return Err(self.unknown(&word)),
            },
            _ => return Err(self.unexpected("a field, a constant or `(`")),
        };
        self.advance();
        Ok(TreeWithHeight { tree: FieldExpr::Literal(value), height: 1 })
    }

    /// `(expr)` as the argument of a function.
    pub(super) fn argument(&mut self) -> ParseResult<FieldExpr> {
        self.expect("(")?;
        let expr = self.field_expr()?.tree;
        self.expect(")")?;
        Ok(expr)
    }

    /// Fields up to the closing parenthesis.
    pub(super) fn field_list(&mut self) -> ParseResult<Vec<FieldRef>> {
        self.expect("(")?;
        let mut fields = vec![self.field_ref()?];
        while self.eat(",") {
            fields.push(self.field_ref()?);
        }
        self.expect(")")?;
        Ok(fields)
    }
}
