//! Text to tree: recursive descent with a bound on nesting, so that no query overflows the stack.
//!
//! Types are checked while the tree is built, because only the parser knows the position of an
//! error.

use std::sync::Arc;

use crate::ast::Query;
use crate::check;
use crate::error::{ErrorAtOffset, ParseError};
use crate::field::{FieldRef, ModelCallField, WILDCARD};
use crate::lexer::{SpannedToken, Token, tokenize};
use crate::pattern::RegexPattern;
use crate::value::Static;

mod advice;
mod field;
mod metrics;
mod pipeline;
mod query;
mod text_search;

/// The longest query, in bytes.
pub const QUERY_BYTES_MAX: usize = 128 * 1024;
/// The deepest nesting of parentheses, signs and mixed operators.
pub const DEPTH_MAX: usize = 128;
/// The most regular expressions and phrases in a query: compiled, each may take a mebibyte.
pub const PATTERNS_MAX: usize = 64;
/// The deepest nesting of `json` and `pattern`.
const FUNCTIONS_MAX: usize = 4;

/// Parses and checks a query.
///
/// # Errors
/// The query is too long, malformed, has wrong types, or uses something that is not supported yet.
/// The error says where and why.
pub fn parse(text: &str) -> Result<Query, ParseError> {
    parse_with(text, ParseMode::Checked, Parser::parse_query)
}

/// Parses a query without checking types, so the result may be ill-typed.
///
/// # Errors
/// The query is too long or malformed, or holds an invalid regular expression.
pub fn parse_unchecked(text: &str) -> Result<Query, ParseError> {
    parse_with(text, ParseMode::Unchecked, Parser::parse_query)
}

/// Parses a single field, such as `resource.service.name` or `span:kind`.
///
/// # Errors
/// The text is not exactly one field.
pub fn parse_field(text: &str) -> Result<FieldRef, ParseError> {
    parse_with(text, ParseMode::Checked, |parser| {
        let field = parser.parse_field_ref()?;
        parser.expect_end()?;
        Ok(field)
    })
}

/// The maximum number of trailing operators that are dropped to make an unfinished query parse.
const CUTS_MAX: usize = 16;

/// Parses a query while it is being typed. A condition that cannot be parsed or has wrong types
/// counts as true, brackets may be open at the end, and everything after the last finished spanset
/// or stage is ignored.
///
/// # Errors
/// The text is too long, or nothing of it can be used.
pub fn parse_unfinished(text: &str) -> Result<Query, ParseError> {
    check_length(text)?;
    let mut tokens = tokenize(text, true).map_err(|error| error.in_text(text))?;
    let mut cuts = cut_points(&tokens);
    loop {
        let mut parser = Parser { tokens, at: 0, depth: 0, patterns: 0, mode: ParseMode::Lenient };
        let error = match parser.parse_query() {
            Ok(query) => return Ok(query),
            Err(error) => error,
        };
        tokens = parser.tokens;
        let Some(cut) = cuts.pop() else { return Err(error.in_text(text)) };
        tokens.truncate(cut);
        tokens.push(SpannedToken { token: Token::End, start: text.len() });
    }
}

/// Where an unfinished query can be cut: at the last operators that are not within braces.
fn cut_points(tokens: &[SpannedToken]) -> Vec<usize> {
    let mut braces = 0usize;
    let mut cuts = Vec::new();
    for (at, spanned) in tokens.iter().enumerate() {
        match spanned.token {
            Token::Symbol("{") => braces += 1,
            Token::Symbol("}") => braces = braces.saturating_sub(1),
            Token::Symbol("|") | Token::Bad if braces == 0 => cuts.push(at),
            Token::Symbol(symbol) if braces == 0 && Precedence::from_operator(symbol).is_some() => {
                cuts.push(at)
            }
            _ => {}
        }
    }
    cuts.split_off(cuts.len().saturating_sub(CUTS_MAX))
}

fn check_length(text: &str) -> Result<(), ParseError> {
    if text.len() > QUERY_BYTES_MAX {
        let message = format!("query is longer than {QUERY_BYTES_MAX} bytes: {}", text.len());
        return Err(ParseError { line: 1, col: 1, message });
    }
    Ok(())
}

fn parse_with<T>(
    text: &str,
    mode: ParseMode,
    read: impl FnOnce(&mut Parser) -> ParseResult<T>,
) -> Result<T, ParseError> {
    check_length(text)?;
    let tokens = tokenize(text, false).map_err(|error| error.in_text(text))?;
    let mut parser = Parser { tokens, at: 0, depth: 0, patterns: 0, mode };
    read(&mut parser).map_err(|error| error.in_text(text))
}

type ParseResult<T> = Result<T, ErrorAtOffset>;

/// How strictly to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ParseMode {
    Checked,
    Unchecked,
    Lenient,
}

struct Parser {
    tokens: Vec<SpannedToken>,
    at: usize,
    depth: usize,
    patterns: usize,
    mode: ParseMode,
}

/// A tree with its height, which bounds the recursion of everything that walks it.
struct TreeWithHeight<T> {
    tree: T,
    height: usize,
}

/// How tightly operators bind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Precedence {
    /// `&& ||`, equal by design of the language.
    Logic,
    /// Comparisons and structural operators.
    Compare,
    /// `+ -`
    Sum,
    /// `* / %`; a sign's operand starts here.
    Product,
    /// `^`, from right to left.
    Power,
    /// Nothing binds tighter.
    Tightest,
}

impl Precedence {
    fn tighter(self) -> Precedence {
        match self {
            Precedence::Logic => Precedence::Compare,
            Precedence::Compare => Precedence::Sum,
            Precedence::Sum => Precedence::Product,
            Precedence::Product => Precedence::Power,
            Precedence::Power | Precedence::Tightest => Precedence::Tightest,
        }
    }

    /// The level of an operator, for fields and spansets alike.
    fn from_operator(symbol: &str) -> Option<Precedence> {
        match symbol {
            "&&" | "||" => Some(Precedence::Logic),
            "=" | "!=" | "<" | "<=" | ">" | ">=" | "=~" | "!~" | ">>" | "<<" | "~" | "!>>"
            | "!<<" | "!>" | "!<" | "&>>" | "&<<" | "&>" | "&<" | "&~" => Some(Precedence::Compare),
            "+" | "-" => Some(Precedence::Sum),
            "*" | "/" | "%" => Some(Precedence::Product),
            "^" => Some(Precedence::Power),
            _ => None,
        }
    }
}

impl Parser {
    /// A constant with its sign.
    fn parse_literal(&mut self) -> ParseResult<Static> {
        let negative = self.eat("-");
        let offset = self.offset();
        let value = match self.peek().clone() {
            Token::Int(value) => Static::Int(apply_sign(value, negative, offset)?),
            Token::Duration(value) => Static::Duration(apply_sign(value, negative, offset)?),
            Token::Float(value) => Static::Float(if negative { -value } else { value }),
            _ if negative => return Err(self.unexpected("a number after `-`")),
            Token::String(text) => Static::String(text),
            Token::Word(word) => match word_literal(&word) {
                Some(value) => value,
                None => return Err(self.unexpected("a constant")),
            },
            _ => return Err(self.unexpected("a constant")),
        };
        self.advance();
        Ok(value)
    }

    /// A field and nothing else.
    fn parse_field_ref(&mut self) -> ParseResult<FieldRef> {
        self.parse_optional_field(0)?.ok_or_else(|| self.missing_field_error())
    }

    fn missing_field_error(&self) -> ErrorAtOffset {
        match self.peek() {
            Token::Word(word) if word_literal(word).is_none() => {
                self.unknown_identifier_error(word)
            }
            _ => self.unexpected("an attribute or intrinsic"),
        }
    }

    /// The field that begins at the next token, if any. It stands within so many `functions`.
    fn parse_optional_field(&mut self, functions: usize) -> ParseResult<Option<FieldRef>> {
        let offset = self.offset();
        let is_call = self.tokens.get(self.at + 1).is_some_and(|of| of.token == Token::Symbol("("));
        let name = ["json", "pattern"].into_iter().find(|name| self.peek_word() == Some(name));
        let Some(name) = name.filter(|_| is_call) else {
            let Some(field) = self.field_token()? else { return Ok(None) };
            self.advance();
            self.check(offset, || check::check_field(&field))?;
            return Ok(Some(field));
        };
        if functions >= FUNCTIONS_MAX {
            return Err(self.error_here(format!("more than {FUNCTIONS_MAX} nested functions")));
        }
        self.advance();
        self.expect("(")?;
        let argument = self.parse_optional_field(functions + 1)?;
        let argument = argument.ok_or_else(|| self.missing_field_error())?;
        self.check(offset, || check::check_function_argument(name, &argument))?;
        let field = match (name == "json" && self.eat(","), self.peek().clone()) {
            _ if name == "pattern" => argument.pattern(),
            (true, Token::String(path)) => {
                self.advance();
                argument.json(&path)
            }
            _ => return Err(self.unexpected("a path, as in `json(span.order, \"customer.plan\")`")),
        };
        self.expect(")")?;
        Ok(Some(field))
    }

    /// The field that the next token names, if any. Does not consume the token.
    fn field_token(&self) -> ParseResult<Option<FieldRef>> {
        Ok(match self.peek() {
            Token::Attribute { parent, scope, name } => {
                Some(FieldRef::Attribute { parent: *parent, scope: *scope, name: Arc::clone(name) })
            }
            Token::AnySpan(name) => Some(FieldRef::AnySpan(Arc::clone(name))),
            Token::Wildcard(scope) => Some(FieldRef::attribute(*scope, WILDCARD)),
            Token::Scoped(text) => match crate::plan::Intrinsic::from_scoped(text) {
                Some(intrinsic) => Some(FieldRef::Intrinsic { intrinsic, short: false }),
                None => match ModelCallField::ALL.into_iter().find(|of| of.as_str() == &**text) {
                    Some(field) => Some(FieldRef::ModelCall(field)),
                    None => return Err(self.error_here(format!("unknown intrinsic: {text}"))),
                },
            },
            Token::Word(word) if &**word == "parent" => Some(FieldRef::Parent),
            Token::Word(word) => crate::plan::Intrinsic::from_short(word)
                .map(|intrinsic| FieldRef::Intrinsic { intrinsic, short: true }),
            _ => None,
        })
    }

    fn peek(&self) -> &Token {
        self.tokens.get(self.at).map_or(&Token::End, |spanned| &spanned.token)
    }

    fn peek_symbol(&self) -> Option<&'static str> {
        match self.peek() {
            Token::Symbol(symbol) => Some(symbol),
            _ => None,
        }
    }

    fn peek_word(&self) -> Option<&str> {
        match self.peek() {
            Token::Word(word) => Some(word),
            _ => None,
        }
    }

    fn offset(&self) -> usize {
        let last = self.tokens.last().map_or(0, |spanned| spanned.start);
        self.tokens.get(self.at).map_or(last, |spanned| spanned.start)
    }

    fn advance(&mut self) {
        self.at += 1;
    }

    fn eat(&mut self, symbol: &str) -> bool {
        let eaten = self.peek_symbol() == Some(symbol);
        self.at += usize::from(eaten);
        eaten
    }

    fn eat_word(&mut self, word: &str) -> bool {
        let eaten = self.peek_word() == Some(word);
        self.at += usize::from(eaten);
        eaten
    }

    fn expect(&mut self, symbol: &str) -> ParseResult<()> {
        if self.eat(symbol) { Ok(()) } else { Err(self.unexpected(&format!("`{symbol}`"))) }
    }

    /// `()`
    fn expect_no_arguments(&mut self) -> ParseResult<()> {
        self.expect("(")?;
        self.expect(")")
    }

    fn expect_end(&mut self) -> ParseResult<()> {
        match self.peek() {
            Token::End => Ok(()),
            _ => Err(self.unexpected("end of query")),
        }
    }

    fn error_here(&self, message: impl Into<String>) -> ErrorAtOffset {
        ErrorAtOffset::new(self.offset(), message)
    }

    fn unexpected(&self, expected: &str) -> ErrorAtOffset {
        self.error_here(format!("unexpected {}, expected {expected}", self.peek().describe()))
    }

    /// Runs a check unless types are not to be checked.
    fn check(&self, offset: usize, check: impl FnOnce() -> Result<(), String>) -> ParseResult<()> {
        if self.mode == ParseMode::Unchecked {
            return Ok(());
        }
        check().map_err(|message| ErrorAtOffset::new(offset, message))
    }

    /// Runs `read` one level deeper.
    fn nested<T>(&mut self, read: impl FnOnce(&mut Parser) -> ParseResult<T>) -> ParseResult<T> {
        if self.depth >= DEPTH_MAX {
            return Err(self.error_here(format!("query is nested deeper than {DEPTH_MAX} levels")));
        }
        self.depth += 1;
        let result = read(self);
        self.depth -= 1;
        result
    }

    /// Wraps a tree whose highest child has the height `child`. Fails above [`DEPTH_MAX`].
    fn check_height<T>(
        &self,
        offset: usize,
        tree: T,
        child: usize,
    ) -> ParseResult<TreeWithHeight<T>> {
        let height = child + 1;
        if height > DEPTH_MAX {
            let message = format!("query is nested deeper than {DEPTH_MAX} levels");
            return Err(ErrorAtOffset::new(offset, message));
        }
        Ok(TreeWithHeight { tree, height })
    }

    fn parse_pattern(&mut self) -> ParseResult<RegexPattern> {
        let Token::String(source) = self.peek().clone() else {
            return Err(self.unexpected("a string with a regular expression"));
        };
        if self.patterns >= PATTERNS_MAX {
            return Err(self.error_here(format!("more than {PATTERNS_MAX} regular expressions")));
        }
        let pattern =
            RegexPattern::new(&source).map_err(|error| self.error_here(error.to_string()))?;
        self.patterns += 1;
        self.advance();
        Ok(pattern)
    }
}

/// Applies the sign to an integer token. The magnitude 2^63 is only valid with a minus.
fn apply_sign(value: u64, negative: bool, offset: usize) -> ParseResult<i64> {
    let wide = i128::from(value);
    i64::try_from(if negative { -wide } else { wide })
        .map_err(|_| ErrorAtOffset::new(offset, format!("integer is too large: {value}")))
}

/// The constant a word stands for.
fn word_literal(word: &str) -> Option<Static> {
    use crate::value::{SpanKind, SpanStatus};
    match word {
        "true" => Some(Static::Bool(true)),
        "false" => Some(Static::Bool(false)),
        "nil" => Some(Static::Nil),
        "minInt" => Some(Static::Int(i64::MIN)),
        "maxInt" => Some(Static::Int(i64::MAX)),
        _ => SpanStatus::from_word(word)
            .map(Static::Status)
            .or_else(|| SpanKind::from_word(word).map(Static::Kind)),
    }
}
