//! The top level of a query: its body, followed by `with(...)` hints.

use super::pipeline::{self, PipelineNode};
use super::{ParseResult, Parser};
use crate::ast::{Query, QueryBody, QueryHint};
use crate::error::ErrorAtOffset;
use crate::lexer::Token;

impl Parser {
    pub(super) fn parse_query(&mut self) -> ParseResult<Query> {
        if *self.peek() == Token::End {
            return Err(self.error_here("query is empty"));
        }
        let start = self.offset();
        let body = match self.parse_pipeline()?.tree {
            PipelineNode::Search(pipeline) => QueryBody::Search(pipeline),
            PipelineNode::Spanset(spanset) => QueryBody::Search(spanset.into_pipeline()),
            PipelineNode::ScalarFilter(filter) => QueryBody::Search(pipeline::scalar_stage(filter)),
            PipelineNode::Metrics(metrics) => QueryBody::Metrics(metrics),
            PipelineNode::Scalar(_) => {
                let message = "a number or aggregate alone is not a query; compare it, as in \
                               `count() > 2`";
                return Err(ErrorAtOffset::new(start, message));
            }
        };
        let mut hints = Vec::new();
        while self.eat_word("with") {
            self.parse_hints(&mut hints)?;
        }
        self.expect_end()?;
        Ok(Query { body, hints })
    }

    fn parse_hints(&mut self, hints: &mut Vec<QueryHint>) -> ParseResult<()> {
        self.expect("(")?;
        loop {
            let Token::Word(name) = self.peek().clone() else {
                return Err(self.unexpected("a hint's name"));
            };
            self.advance();
            self.expect("=")?;
            let value = self.parse_literal()?;
            hints.push(QueryHint { name, value });
            if !self.eat(",") {
                return self.expect(")");
            }
        }
    }
}
