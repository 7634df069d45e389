//! Applies the rules for attributes to the fields of OTLP that were tags in another protocol.

use clew_model::otlp::Signal;
use clew_model::otlp::envelope::SCHEMA_URL;
use clew_model::otlp::view::last_field;
use clew_model::wire::put_bytes_field;

use super::{ELLIPSIS, GROWTH_MAX, OtlpMessageKind, RequestRedactor, TextOptions};
use crate::json_text::{next_key, unquote, value_end};
use crate::mask::MASKED;
use crate::presets::{SecretAttribute, is_secret_value};
use crate::rule::RedactionAction;
use crate::translated::SpanProtocol;

impl RequestRedactor<'_> {
    /// Finds out what depends on the whole message, whose fields may come in any order.
    pub(super) fn enter_message(&mut self, raw: &[u8], message: OtlpMessageKind) {
        let rules = &self.rules.fields;
        match message {
            OtlpMessageKind::ScopeSpans => {
                self.protocol = SpanProtocol::from_schema_url(last_field(raw, SCHEMA_URL))
            }
            OtlpMessageKind::Span => {
                self.status_action = rules.for_status_message(self.protocol, raw)
            }
            OtlpMessageKind::Event => self.event_action = rules.for_event_name(self.protocol, raw),
            _ => {}
        }
    }

    /// Returns false if the field is to be treated as in any other span.
    pub(super) fn rewrite_translated_field(
        &mut self,
        message: OtlpMessageKind,
        number: u32,
        raw: &[u8],
        out: &mut Vec<u8>,
    ) -> bool {
        let (rules, is_translated) = (&self.rules.fields, self.protocol != SpanProtocol::Otlp);
        let action = match (message, number) {
            // Merging depends on it, and it is no secret.
            (OtlpMessageKind::ScopeSpans, SCHEMA_URL)
                if SpanProtocol::from_schema_url(raw) != SpanProtocol::Otlp =>
            {
                put_bytes_field(out, number, raw);
                return true;
            }
            (OtlpMessageKind::Event, 2) if is_translated && self.event_action.is_none() => {
                let Some(text) = self.redact_members(&String::from_utf8_lossy(raw)) else {
                    return false;
                };
                self.rewrite_text(number, text.as_bytes(), TextOptions::default(), out);
                return true;
            }
            (OtlpMessageKind::Event, 2) => self.event_action,
            (OtlpMessageKind::Status, 2) => self.status_action,
            (OtlpMessageKind::Scope, 1) if self.signal == Signal::Logs => rules.logger,
            (OtlpMessageKind::Scope, 1) if is_translated => rules.scope_name,
            (OtlpMessageKind::Scope, 2) if is_translated => rules.scope_version,
            (OtlpMessageKind::Span, 3) if is_translated => rules.trace_state,
            _ => None,
        };
        match action.filter(|_| !raw.is_empty()).map(|found| self.record_match(found)) {
            None => return false,
            Some(RedactionAction::Drop) => self.counts.dropped += 1,
            Some(RedactionAction::Hash) => put_bytes_field(out, number, self.hash(raw).as_bytes()),
            Some(RedactionAction::Cut(length)) => {
                let options = TextOptions { length: Some(length), attribute: None };
                self.rewrite_text(number, raw, options, out);
            }
        }
        true
    }

    /// Redacts the values of the JSON members in a text. `None` if no rule changes one.
    fn redact_members(&mut self, text: &str) -> Option<String> {
        let hides_attributes = self.hides_attributes();
        let (mut redacted, mut copied, mut from) = (String::new(), 0, 0);
        // The end of the object that a `cut` applies to, and that action.
        let mut outer_cut: Option<(usize, RedactionAction)> = None;
        while let Some((key, start)) = next_key(text, from) {
            from = start;
            outer_cut = outer_cut.filter(|(end, _)| start < *end);
            let own = self.rules.find(&key, None).map(|found| self.record_match(found));
            let action = match own.into_iter().chain(outer_cut.map(|(_, cut)| cut)).min() {
                None | Some(RedactionAction::Cut(_))
                    if hides_attributes && is_secret_member(&key, &text[start..]) =>
                {
                    from = value_end(text, start);
                    if !is_secret_value(&unquote(text[start..from].trim_end())) {
                        continue;
                    }
                    RedactionAction::Drop
                }
                // As in attributes, the members of an object are cut one by one.
                Some(cut @ RedactionAction::Cut(_)) if text[start..].starts_with('{') => {
                    outer_cut.get_or_insert_with(|| (value_end(text, start), cut));
                    continue;
                }
                Some(action) => action,
                None => continue,
            };
            from = value_end(text, start);
            if let Some(value) = self.redact_member(action, text[start..from].trim_end()) {
                redacted.push_str(&text[copied..start]);
                redacted.push_str(&serde_json::Value::String(value).to_string());
                copied = from;
            }
            if redacted.len() + text.len() - copied > GROWTH_MAX * text.len() {
                return Some(MASKED.to_owned());
            }
        }
        (copied > 0).then(|| redacted + &text[copied..])
    }

    /// What replaces a value, if anything does.
    fn redact_member(&mut self, action: RedactionAction, json: &str) -> Option<String> {
        let value = unquote(json);
        match action {
            RedactionAction::Hash => Some(self.hash(value.as_bytes())),
            // Keys inside of the value may have stricter rules.
            RedactionAction::Cut(length) if next_key(json, 0).is_none() => {
                let (end, _) = value.char_indices().nth(length)?;
                // No mask would recognise the first half of a secret.
                self.find_secrets(&value, None);
                let end =
                    self.secret_ranges.iter().map(|secret| secret.start).fold(end, usize::min);
                self.counts.cut += 1;
                Some([&value[..end], ELLIPSIS].concat())
            }
            RedactionAction::Drop | RedactionAction::Cut(_) => {
                self.counts.dropped += 1;
                Some(MASKED.to_owned())
            }
        }
    }
}

/// Whether the key of a JSON member says that its whole value, at the start of `rest`, is a secret.
fn is_secret_member(key: &str, rest: &str) -> bool {
    match SecretAttribute::from_name(key) {
        Some(SecretAttribute::Credential) => true,
        // As in attributes, the members of an object count by themselves: `"secret":{"name":"db"}`.
        Some(SecretAttribute::Password) => !rest.starts_with('{'),
        Some(SecretAttribute::Cookies) | None => false,
    }
}
