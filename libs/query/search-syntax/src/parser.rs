//! From tokens to a tree. As in SQL, `NOT` binds most tightly, then `AND`, then `OR`. A space means `AND`.

use std::ops::Range;

use clew_traceql::ParseError;

use crate::lexer::{Term, Token, TokenKind};

/// The deepest nesting of parentheses and negations. Each level takes up to three in TraceQL.
const DEPTH_MAX: usize = 32;

/// The most values in all comparisons.
const VALUES_MAX: usize = 1024;

/// How much of the text a message repeats.
const QUOTED_CHARACTERS_MAX: usize = 60;

pub(crate) struct Node<'a> {
    pub(crate) kind: NodeKind<'a>,
    pub(crate) range: Range<usize>,
}

pub(crate) enum NodeKind<'a> {
    Term(&'a Term<'a>),
    Not(Box<Node<'a>>),
    All(Vec<Node<'a>>),
    Any(Vec<Node<'a>>),
}

pub(crate) struct ParsedText<'a> {
    /// All of them must hold.
    pub(crate) clauses: Vec<Node<'a>>,
    /// An operand of `OR` whose terms are only joined by spaces. Some products read that otherwise.
    pub(crate) implicit_group: Option<Range<usize>>,
}

pub(crate) fn parse<'a>(
    text: &'a str,
    tokens: &'a [Token<'a>],
) -> Result<ParsedText<'a>, ParseError> {
    let mut values = 0;
    for Token { kind, range } in tokens {
        let not_understood =
            |hint| format!("`{}` is not understood: {hint}", shorten(&text[range.clone()]));
        let problem = match kind {
            TokenKind::Malformed(hint) => not_understood(*hint),
            TokenKind::StraySymbol => not_understood("join conditions with AND or OR"),
            TokenKind::Term(Term::Comparison(comparison)) => {
                values += comparison.test.value_count();
                if values <= VALUES_MAX {
                    continue;
                }
                format!("more than {VALUES_MAX} conditions")
            }
            _ => continue,
        };
        return Err(ParseError::at(text, range.start, problem));
    }
    let may_be_message = tokens.iter().any(Token::is_word);
    let mut parser = Parser { text, tokens, may_be_message, implicit_group: None };
    let clauses = parser.parse_any(0)?;
    Ok(ParsedText { clauses, implicit_group: parser.implicit_group })
}

/// The beginning of a text, for a message.
pub(crate) fn shorten(text: &str) -> String {
    clew_model::text::shorten(text, QUOTED_CHARACTERS_MAX)
}

struct Parser<'a> {
    text: &'a str,
    /// Those that have not been read.
    tokens: &'a [Token<'a>],
    /// A pasted message may have stray operators and parentheses.
    may_be_message: bool,
    implicit_group: Option<Range<usize>>,
}

/// Several nodes as one.
fn join<'a>(mut nodes: Vec<Node<'a>>, kind: fn(Vec<Node<'a>>) -> NodeKind<'a>) -> Option<Node<'a>> {
    let [first, .., last] = &nodes[..] else { return nodes.pop() };
    let range = first.range.start..last.range.end;
    Some(Node { kind: kind(nodes), range })
}

impl<'a> Parser<'a> {
    fn eat(&mut self, kind: &TokenKind<'a>) -> Option<&'a Token<'a>> {
        let (first, rest) = self.tokens.split_first().filter(|(first, _)| first.kind == *kind)?;
        self.tokens = rest;
        Some(first)
    }

    /// Refuses a stray token, unless it may be a part of a message.
    fn check_stray(&self, token: &Token<'_>, problem: &str) -> Result<(), ParseError> {
        if self.may_be_message {
            return Ok(());
        }
        let message = format!("`{}` {problem}", &self.text[token.range.clone()]);
        Err(ParseError::at(self.text, token.range.start, message))
    }

    /// The nodes that must all hold. With `OR`, that is a single one.
    fn parse_any(&mut self, depth: usize) -> Result<Vec<Node<'a>>, ParseError> {
        let mut alternatives = vec![self.parse_all(depth)?];
        while let Some(operator) = self.eat(&TokenKind::Or) {
            let next = self.parse_all(depth)?;
            if next.is_empty() || alternatives[0].is_empty() {
                self.check_stray(operator, "needs a condition on each side")?;
            }
            alternatives.push(next);
        }
        alternatives.retain(|nodes| !nodes.is_empty());
        if alternatives.len() < 2 {
            return Ok(alternatives.pop().unwrap_or_default());
        }
        let mut operands = Vec::new();
        for nodes in alternatives {
            let is_space = |pair: &[Node<'a>]| {
                self.text[pair[0].range.end..pair[1].range.start].trim().is_empty()
            };
            let is_implicit = nodes.windows(2).any(is_space);
            let Some(operand) = join(nodes, NodeKind::All) else { continue };
            if is_implicit {
                self.implicit_group.get_or_insert(operand.range.clone());
            }
            operands.push(operand);
        }
        Ok(Vec::from_iter(join(operands, NodeKind::Any)))
    }

    fn parse_all(&mut self, depth: usize) -> Result<Vec<Node<'a>>, ParseError> {
        let mut nodes = Vec::new();
        while let Some((token, rest)) = self.tokens.split_first() {
            let has_right_side = rest
                .first()
                .is_some_and(|next| !matches!(next.kind, TokenKind::Close | TokenKind::Or));
            match token.kind {
                TokenKind::Or => break,
                TokenKind::Close if depth > 0 => break,
                TokenKind::Close => self.check_stray(token, "has no `(`")?,
                TokenKind::And if !nodes.is_empty() && has_right_side => {}
                TokenKind::And => self.check_stray(token, "needs a condition on each side")?,
                TokenKind::Malformed(_) | TokenKind::StraySymbol => {}
                TokenKind::Open | TokenKind::Not | TokenKind::Term(_) => {
                    nodes.extend(self.parse_operand(depth)?);
                    continue;
                }
            }
            self.tokens = rest;
        }
        Ok(nodes)
    }

    fn parse_operand(&mut self, depth: usize) -> Result<Option<Node<'a>>, ParseError> {
        let Some((token, rest)) = self.tokens.split_first() else { return Ok(None) };
        let start = token.range.start;
        if depth > DEPTH_MAX {
            let message = format!("query is nested deeper than {DEPTH_MAX} levels");
            return Err(ParseError::at(self.text, start, message));
        }
        if matches!(token.kind, TokenKind::Close | TokenKind::And | TokenKind::Or) {
            return Ok(None);
        }
        self.tokens = rest;
        let found = match &token.kind {
            TokenKind::Term(term) => Some((token.range.end, NodeKind::Term(term))),
            TokenKind::Not => self
                .parse_operand(depth + 1)?
                .map(|inner| (inner.range.end, NodeKind::Not(Box::new(inner)))),
            _ => {
                let (nodes, close) = (self.parse_any(depth + 1)?, self.eat(&TokenKind::Close));
                if close.is_none() {
                    self.check_stray(token, "is not closed")?;
                }
                let end =
                    nodes.last().map(|last| close.map_or(last.range.end, |close| close.range.end));
                end.map(|end| (end, NodeKind::All(nodes)))
            }
        };
        if found.is_none() {
            self.check_stray(token, "needs a condition after it")?;
        }
        Ok(found.map(|(end, kind)| Node { kind, range: start..end }))
    }
}
