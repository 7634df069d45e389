//! Rewrites an OTLP request field by field (opentelemetry-proto, `trace/v1/trace.proto`).

mod fields;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;

use aws_lc_rs::hmac;
use clew_model::id::to_hex;
use clew_model::otlp::Signal;
use clew_model::otlp::request::VALUE_DEPTH_MAX;
use clew_model::otlp::view::last_field;
use clew_model::wire::{
    ProtobufField, ProtobufReader, WireValue, begin_message, end_message, put_bytes_field,
};

use crate::mask::replace_secrets;
use crate::name_pattern::AttributeScope;
use crate::prefilter::TriggerMap;
use crate::presets::SecretAttribute;
use crate::rule::{RedactionAction, RuleMatch};
use crate::rules::TenantRedactionRules;
use crate::translated::{SpanProtocol, original_name, strictest};

/// A rewritten request is at most this many times as long as the original.
pub const GROWTH_MAX: usize = 3;

/// Maximum nesting depth that is redacted. Deeper values are rejected later by validation.
const DEPTH_MAX: u32 = VALUE_DEPTH_MAX + 1;

/// Appended to a truncated string.
const ELLIPSIS: &str = "…";

/// Number of hash bytes that are kept: enough to distinguish values.
pub(crate) const HASH_BYTES: usize = 8;

/// The field numbers of `KeyValue`.
const KEY: u32 = 1;
const VALUE: u32 = 2;

/// A request after redaction.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RedactedRequest {
    /// The encoded request. `None` if no rule has changed it.
    pub body: Option<Vec<u8>>,
    pub counts: RedactionCounts,
    /// The number of values that each rule has matched, by its position in the set.
    pub matches: BTreeMap<usize, u64>,
}

/// The number of redactions by action.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct RedactionCounts {
    /// Attributes that were dropped.
    pub dropped: u64,
    /// Attributes whose value was replaced by a hash.
    pub hashed: u64,
    /// Strings that were truncated.
    pub cut: u64,
    /// Substrings that were masked.
    pub masked: u64,
}

impl RedactionCounts {
    /// Each count with the keyword of its rule.
    pub fn by_action(&self) -> [(&'static str, u64); 4] {
        [("drop", self.dropped), ("hash", self.hashed), ("cut", self.cut), ("mask", self.masked)]
    }
}

/// A request that rules may change.
#[derive(Debug)]
pub struct PendingRedaction<'a> {
    pub(crate) rules: &'a TenantRedactionRules,
    pub(crate) body: &'a [u8],
    pub(crate) triggers: TriggerMap<'a>,
}

impl TenantRedactionRules {
    /// The first step of [`apply`](Self::apply), which takes little time and memory. `None` if the
    /// request stays as it is.
    pub fn prefilter<'a>(&'a self, body: &'a [u8]) -> Option<PendingRedaction<'a>> {
        let is_needed = self.masks.iter().any(|(_, mask)| mask.is_prefiltered);
        let triggers = if is_needed { TriggerMap::scan(body) } else { TriggerMap::default() };
        let may_change = !self.is_prefiltered || !triggers.is_empty();
        may_change.then_some(PendingRedaction { rules: self, body, triggers })
    }

    /// Redacts the encoded request in `body`, which has spans or the carriers of log records.
    pub fn apply(&self, body: &[u8], signal: Signal) -> RedactedRequest {
        self.prefilter(body).map(|pending| pending.apply(signal)).unwrap_or_default()
    }
}

impl PendingRedaction<'_> {
    /// Rewrites the request, which takes up to [`GROWTH_MAX`] times its size in memory.
    pub fn apply(self, signal: Signal) -> RedactedRequest {
        let PendingRedaction { rules, body, triggers } = self;
        let mut rewriter = RequestRedactor {
            rules,
            triggers,
            signal,
            counts: RedactionCounts::default(),
            matches: BTreeMap::new(),
            secret_ranges: Vec::new(),
            protocol: SpanProtocol::Otlp,
            status_action: None,
            event_action: None,
        };
        let mut out = Vec::with_capacity(body.len());
        rewriter.rewrite_message(body, OtlpMessageKind::Request, &mut out);
        let RequestRedactor { counts, matches, .. } = rewriter;
        let body = (counts != RedactionCounts::default()).then_some(out);
        RedactedRequest { body, counts, matches }
    }
}

/// The OTLP messages that contain attributes or strings, directly or nested.
#[derive(Debug, Clone, Copy)]
enum OtlpMessageKind {
    Request,
    ResourceSpans,
    Resource,
    EntityRef,
    ScopeSpans,
    Scope,
    Span,
    Event,
    Link,
    Status,
}

/// What a field holds.
enum FieldRole {
    Message(OtlpMessageKind),
    Attribute(AttributeScope),
    Text,
    TraceState,
    Other,
}

/// How the strings in an attribute's value are treated, based on its name.
#[derive(Debug, Clone, Copy, Default)]
struct TextOptions {
    /// Maximum number of characters to keep.
    length: Option<usize>,
    /// The string is the value of such an attribute, whatever it looks like.
    attribute: Option<SecretAttribute>,
}

/// What the attributes and strings inside a value have from the attribute around them.
#[derive(Debug, Clone, Copy)]
struct ValueContext {
    scope: AttributeScope,
    text: TextOptions,
    depth_left: u32,
}

impl OtlpMessageKind {
    fn field_role(self, number: u32) -> FieldRole {
        match (self, number) {
            (Self::Request, 1) => FieldRole::Message(Self::ResourceSpans),
            (Self::ResourceSpans, 1) => FieldRole::Message(Self::Resource),
            (Self::Resource, 3) => FieldRole::Message(Self::EntityRef),
            // Old senders use field 1000 for scope spans.
            (Self::ResourceSpans, 2 | 1_000) => FieldRole::Message(Self::ScopeSpans),
            (Self::ScopeSpans, 1) => FieldRole::Message(Self::Scope),
            (Self::ScopeSpans, 2) => FieldRole::Message(Self::Span),
            (Self::Span, 11) => FieldRole::Message(Self::Event),
            (Self::Span, 13) => FieldRole::Message(Self::Link),
            (Self::Span, 15) => FieldRole::Message(Self::Status),
            (Self::Resource, 1) => FieldRole::Attribute(AttributeScope::Resource),
            (Self::Scope, 3) => FieldRole::Attribute(AttributeScope::Instrumentation),
            (Self::Span, 9) => FieldRole::Attribute(AttributeScope::Span),
            (Self::Event, 3) => FieldRole::Attribute(AttributeScope::Event),
            (Self::Link, 4) => FieldRole::Attribute(AttributeScope::Link),
            (Self::ResourceSpans | Self::ScopeSpans, 3)
            | (Self::EntityRef, 1..=4)
            | (Self::Scope, 1 | 2)
            | (Self::Span, 5)
            | (Self::Event | Self::Status, 2) => FieldRole::Text,
            (Self::Span | Self::Link, 3) => FieldRole::TraceState,
            _ => FieldRole::Other,
        }
    }
}

struct RequestRedactor<'r> {
    rules: &'r TenantRedactionRules,
    triggers: TriggerMap<'r>,
    signal: Signal,
    counts: RedactionCounts,
    matches: BTreeMap<usize, u64>,
    /// The secrets in the current string. A field, so that the allocation is reused.
    secret_ranges: Vec<Range<usize>>,
    /// The protocol of the current scope's spans.
    protocol: SpanProtocol,
    /// For the status message of the current span.
    status_action: Option<RuleMatch>,
    /// For the name of the current event.
    event_action: Option<RuleMatch>,
}

impl RequestRedactor<'_> {
    fn rewrite_message(&mut self, raw: &[u8], message: OtlpMessageKind, out: &mut Vec<u8>) {
        self.enter_message(raw, message);
        copy_message(raw, out, |number, content, out| {
            if self.rules.is_prefiltered && !self.triggers.may_be_in(content) {
                return false;
            }
            if self.rewrite_translated_field(message, number, content, out) {
                return true;
            }
            match message.field_role(number) {
                FieldRole::Message(inner) => {
                    let start = begin_message(out, number);
                    self.rewrite_message(content, inner, out);
                    end_message(out, start);
                }
                FieldRole::Attribute(scope) => {
                    let is_log = scope == AttributeScope::Event && self.signal == Signal::Logs;
                    let scope = if is_log { AttributeScope::Log } else { scope };
                    let text = TextOptions::default();
                    let context = ValueContext { scope, text, depth_left: DEPTH_MAX };
                    self.rewrite_attribute(number, content, context, out);
                }
                FieldRole::Text => self.rewrite_text(number, content, TextOptions::default(), out),
                FieldRole::TraceState => self.rewrite_trace_state(number, content, out),
                FieldRole::Other => return false,
            }
            true
        });
    }

    /// Counts the match of a rule, and returns its action.
    fn record_match(&mut self, found: RuleMatch) -> RedactionAction {
        *self.matches.entry(found.rule).or_default() += 1;
        found.action
    }

    fn rewrite_attribute(
        &mut self,
        number: u32,
        raw: &[u8],
        context: ValueContext,
        out: &mut Vec<u8>,
    ) {
        let (name, rules) = (attribute_key(raw), self.rules);
        // An empty string stands for a field that an endpoint lacks.
        let original = original_name(&name).filter(|_| last_field(raw, VALUE) != b"\x0a\x00");
        let find = |name: &str| rules.find(name, Some(context.scope));
        let found = strictest(find(&name), original.and_then(find));
        let action = found.map(|found| self.record_match(found));
        if action == Some(RedactionAction::Drop) {
            self.counts.dropped += 1;
            return;
        }
        let start = begin_message(out, number);
        let hashed = if action == Some(RedactionAction::Hash) { hash_input(raw) } else { None };
        let own_length = match action {
            Some(RedactionAction::Cut(length)) => Some(length),
            _ => None,
        };
        let length = own_length.into_iter().chain(context.text.length).min();
        let attribute =
            if self.hides_attributes() { SecretAttribute::from_name(&name) } else { None };
        let context = ValueContext { text: TextOptions { length, attribute }, ..context };
        copy_message(raw, out, |number, content, out| {
            match number {
                KEY => self.rewrite_text(number, content, TextOptions::default(), out),
                VALUE if hashed.is_some() => {}
                VALUE => {
                    let start = begin_message(out, number);
                    self.rewrite_value(content, context, out);
                    end_message(out, start);
                }
                _ => return false,
            }
            true
        });
        if let Some(input) = hashed {
            self.write_hash(&input, out);
        }
        end_message(out, start);
    }

    /// Writes an attribute value (`AnyValue`).
    fn rewrite_value(&mut self, raw: &[u8], context: ValueContext, out: &mut Vec<u8>) {
        let Some(depth_left) = context.depth_left.checked_sub(1) else {
            return out.extend_from_slice(raw);
        };
        let context = ValueContext { depth_left, ..context };
        copy_message(raw, out, |number, content, out| {
            match number {
                1 => self.rewrite_text(number, content, context.text, out),
                // Bytes that are valid UTF-8, as message headers often are.
                7 if std::str::from_utf8(content).is_ok() => {
                    self.rewrite_text(number, content, context.text, out);
                }
                7 => {
                    let length = context.text.length.filter(|length| *length < content.len());
                    let Some(length) = length else { return false };
                    self.counts.cut += 1;
                    put_bytes_field(out, number, &content[..length]);
                }
                // An array or a key-value list.
                5 | 6 => {
                    let start = begin_message(out, number);
                    copy_message(content, out, |inner, content, out| {
                        match (number, inner) {
                            (5, 1) => {
                                let start = begin_message(out, inner);
                                self.rewrite_value(content, context, out);
                                end_message(out, start);
                            }
                            (6, 1) => self.rewrite_attribute(inner, content, context, out),
                            _ => return false,
                        }
                        true
                    });
                    end_message(out, start);
                }
                _ => return false,
            }
            true
        });
    }

    /// Writes the keyed hash of `input` as the string value of an attribute.
    fn write_hash(&mut self, input: &[u8], out: &mut Vec<u8>) {
        let start = begin_message(out, VALUE);
        put_bytes_field(out, 1, self.hash(input).as_bytes());
        end_message(out, start);
    }

    fn hash(&mut self, input: &[u8]) -> String {
        self.counts.hashed += 1;
        to_hex(&hmac::sign(&self.rules.key, input).as_ref()[..HASH_BYTES])
    }

    /// Masks each member of a W3C trace state separately, so that the list stays valid.
    fn rewrite_trace_state(&mut self, number: u32, raw: &[u8], out: &mut Vec<u8>) {
        let (text, masked_before) = (String::from_utf8_lossy(raw), self.counts.masked);
        let mut masked = String::with_capacity(text.len());
        for member in text.split(',') {
            if !is_sampling_state(member) && self.find_secrets(member, None) {
                masked.push_str(&self.mask(member));
            } else {
                masked.push_str(member);
            }
            masked.push(',');
        }
        masked.pop();
        let is_changed = self.counts.masked > masked_before;
        put_bytes_field(out, number, if is_changed { masked.as_bytes() } else { raw });
    }

    fn hides_attributes(&self) -> bool {
        self.rules.masks.iter().any(|(_, mask)| mask.hides_attributes)
    }

    /// Returns whether there are any. `attribute` is the attribute whose value `text` is.
    fn find_secrets(&mut self, text: &str, attribute: Option<SecretAttribute>) -> bool {
        self.secret_ranges.clear();
        let has_trigger = self.triggers.may_be_in(text.as_bytes());
        for (rule, mask) in &self.rules.masks {
            let before = self.secret_ranges.len();
            let attribute = attribute.filter(|_| mask.hides_attributes);
            if let Some(attribute) = attribute {
                attribute.find(text, &mut self.secret_ranges);
            }
            // Other values than cookies are masked as a whole, so there is nothing more to find.
            let is_done = attribute.is_some_and(|it| it != SecretAttribute::Cookies);
            if !is_done && (has_trigger || !mask.is_prefiltered) {
                mask.find(text, &mut self.secret_ranges);
            }
            if self.secret_ranges.len() > before {
                *self.matches.entry(*rule).or_default() += 1;
            }
        }
        !self.secret_ranges.is_empty()
    }

    fn rewrite_text(&mut self, number: u32, raw: &[u8], options: TextOptions, out: &mut Vec<u8>) {
        let TextOptions { length, attribute } = options;
        // Invalid UTF-8 is repaired later in the same way.
        let text = String::from_utf8_lossy(raw);
        let has_secrets = self.find_secrets(&text, attribute);
        let masked = if has_secrets { Cow::Owned(self.mask(&text)) } else { text };
        let end = length.and_then(|length| masked.char_indices().nth(length));
        match end {
            Some((end, _)) => {
                self.counts.cut += 1;
                put_bytes_field(out, number, [&masked[..end], ELLIPSIS].concat().as_bytes());
            }
            None if !has_secrets => put_bytes_field(out, number, raw),
            None => put_bytes_field(out, number, masked.as_bytes()),
        }
    }

    /// Replaces the secrets that were found.
    fn mask(&mut self, text: &str) -> String {
        let (masked, count) = replace_secrets(text, &mut self.secret_ranges);
        self.counts.masked += count;
        masked
    }
}

/// Whether a member of a trace state only has OpenTelemetry's sampling numbers. Metrics depend on
/// them, and they can look like a card number.
fn is_sampling_state(member: &str) -> bool {
    let is_number = |pair: &str| {
        matches!(pair.split_once(':'), Some(("th" | "rv", digits))
            if digits.len() <= 14 && digits.bytes().all(|digit| digit.is_ascii_hexdigit()))
    };
    member.trim().strip_prefix("ot=").is_some_and(|pairs| pairs.split(';').all(is_number))
}

/// Copies a message, except for the fields that `change` writes itself, for which it returns true.
fn copy_message(
    raw: &[u8],
    out: &mut Vec<u8>,
    mut change: impl FnMut(u32, &[u8], &mut Vec<u8>) -> bool,
) {
    let mut reader = ProtobufReader::new(raw);
    loop {
        let before = reader.rest();
        let is_changed = match reader.next_field() {
            Ok(Some(ProtobufField { number, value: WireValue::Bytes(content) })) => {
                change(number, content, out)
            }
            Ok(Some(_)) => false,
            Ok(None) => return,
            Err(_) => return out.extend_from_slice(before),
        };
        if !is_changed {
            out.extend_from_slice(&before[..before.len() - reader.rest().len()]);
        }
    }
}

/// The key of an attribute. If the field is repeated, the last one wins, as usual in protobuf.
fn attribute_key(raw: &[u8]) -> Cow<'_, str> {
    let names = ProtobufReader::new(raw).flatten().filter(|field| field.number == KEY);
    names
        .filter_map(|field| field.bytes().ok())
        .last()
        .map_or(Cow::Borrowed(""), String::from_utf8_lossy)
}

/// The bytes of an attribute's value to hash. Strings and integers are hashed as plain text, so
/// that anyone with the key can compute the hash. `None` if there is no value.
fn hash_input(raw: &[u8]) -> Option<Cow<'_, [u8]>> {
    let values = ProtobufReader::new(raw).flatten().filter(|field| field.number == VALUE);
    let values = values.filter_map(|field| field.bytes().ok());
    let (value, last) =
        values.filter_map(|raw| Some((raw, ProtobufReader::new(raw).flatten().last()?))).last()?;
    Some(match (last.number, last.value) {
        (1, WireValue::Bytes(text)) => Cow::Borrowed(text),
        (3, WireValue::Varint(number)) => Cow::Owned(number.cast_signed().to_string().into_bytes()),
        _ => Cow::Borrowed(value),
    })
}
