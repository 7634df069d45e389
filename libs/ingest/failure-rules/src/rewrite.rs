//! Finds the spans of an OTLP request that match a rule, and writes the request with their new status.
//! Malformed parts are copied unchanged, and rejected later.

use std::cell::OnceCell;

use clew_api::documents::FailureRuleStatus;
use clew_model::otlp::SpanView;
use clew_model::otlp::envelope::{CHILDREN, MESSAGE, RESOURCES};
use clew_model::otlp::view::{ScopeView, last_field, messages, resource_attributes, status};
use clew_model::otlp::writer::put_attributes;
use clew_model::semconv::{FAILURE_RULE, SENT_STATUS};
use clew_model::wire::{
    ProtobufReader, begin_message, end_message, put_bytes_field, put_varint_field,
};
use clew_traceql::{AttributeScope, SpanValues as _};

use crate::rule::{FailureRule, FailureRuleSet};
use crate::values::{ArrivingSpan, valid};

/// The numbers of fields in a span, and in its status.
const ATTRIBUTES: u32 = 9;
const STATUS: u32 = 15;
const STATUS_MESSAGE: u32 = 2;
const STATUS_CODE: u32 = 3;

/// More than a match adds to a request, apart from the name of its rule.
const MARK_BYTES_MAX: usize = 128;

/// The spans of a request that match a rule, in the order of the request.
pub struct RuleMatches<'a> {
    request: &'a [u8],
    spans: Vec<(&'a [u8], &'a FailureRule)>,
}

impl FailureRuleSet {
    /// `None` if no span of the request matches.
    pub fn find_matches<'a>(&'a self, request: &'a [u8]) -> Option<RuleMatches<'a>> {
        let children = |message, number| messages(message, number).map_while(Result::ok);
        let mut spans = Vec::new();
        for of_resource in children(request, RESOURCES) {
            let resource = &valid(resource_attributes(last_field(of_resource, MESSAGE)));
            for of_scope in children(of_resource, CHILDREN) {
                let scope = ScopeView::parse(last_field(of_scope, MESSAGE)).ok();
                for view in children(of_scope, CHILDREN).flat_map(SpanView::parse) {
                    let (attributes, events) = (OnceCell::new(), OnceCell::new());
                    let span = ArrivingSpan { view, resource, scope, attributes, events };
                    let rule = self.0.iter().find(|rule| rule.filter.matches(&span) == Ok(true));
                    // An exported span that is imported again must keep the status that was sent first.
                    let is_new = || span.attribute(AttributeScope::Span, FAILURE_RULE).is_none();
                    spans.extend(rule.filter(|_| is_new()).map(|rule| (view.raw, rule)));
                }
            }
        }
        (!spans.is_empty()).then_some(RuleMatches { request, spans })
    }
}

impl RuleMatches<'_> {
    /// An upper bound of the size of the rewritten request.
    pub fn bytes_max(&self) -> usize {
        let marks = self.spans.iter().map(|(_, rule)| MARK_BYTES_MAX + 2 * rule.name.len());
        self.request.len() + marks.sum::<usize>()
    }

    pub fn rewrite(mut self) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.bytes_max());
        self.spans.reverse();
        self.put_message(&mut out, self.request);
        out
    }

    /// Copies a message, and descends into the fields that contain the next match.
    fn put_message(&mut self, out: &mut Vec<u8>, message: &[u8]) {
        if let Some((_, rule)) = self.spans.pop_if(|(span, _)| std::ptr::eq(*span, message)) {
            return put_span(out, message, rule);
        }
        let (mut reader, mut rest) = (ProtobufReader::new(message), message);
        while let Ok(Some(field)) = reader.next_field() {
            let next = self.spans.last().map(|(span, _)| span.as_ptr_range().end);
            match field.bytes() {
                Ok(child) if next.is_some_and(|end| end <= child.as_ptr_range().end) => {
                    let start = begin_message(out, field.number);
                    self.put_message(out, child);
                    end_message(out, start);
                }
                _ => out.extend_from_slice(&rest[..rest.len() - reader.rest().len()]),
            }
            rest = reader.rest();
        }
        out.extend_from_slice(rest);
    }
}

fn put_span(out: &mut Vec<u8>, span: &[u8], rule: &FailureRule) {
    let (mut reader, mut rest) = (ProtobufReader::new(span), span);
    while let Ok(Some(field)) = reader.next_field() {
        if field.number != STATUS {
            out.extend_from_slice(&rest[..rest.len() - reader.rest().len()]);
        }
        rest = reader.rest();
    }
    let sent = SpanView::parse(span).unwrap_or_default();
    let marks = [(FAILURE_RULE, &*rule.name), (SENT_STATUS, ArrivingSpan::status(&sent).as_str())];
    put_attributes(out, ATTRIBUTES, marks);
    let code = match rule.status {
        FailureRuleStatus::Error => status::ERROR,
        FailureRuleStatus::Ok => status::OK,
    };
    let start = begin_message(out, STATUS);
    match sent.status_message {
        // Lists of errors and diagnoses would have nothing to say about it.
        "" if code == status::ERROR && sent.status_code != code => {
            put_bytes_field(out, STATUS_MESSAGE, format!("failure rule {}", rule.name).as_bytes());
        }
        "" => {}
        message => put_bytes_field(out, STATUS_MESSAGE, message.as_bytes()),
    }
    put_varint_field(out, STATUS_CODE, code.cast_unsigned().into());
    end_message(out, start);
}
