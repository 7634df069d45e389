//! Repairs invalid UTF-8, which mostly comes from senders that truncate a string inside a
//! character.

use super::VALUE_DEPTH_MAX;
use crate::otlp::schema::{FieldKind, MessageDef, TRACES_DATA};
use crate::otlp::view::is_utf8;
use crate::wire::{ProtobufReader, WireValue, begin_message, end_message, put_bytes_field};

/// The maximum nesting of messages to repair: those around spans, plus four per level of attribute
/// values. Deeper ones are rejected anyway.
const DEPTH_MAX: u32 = 8 + 4 * VALUE_DEPTH_MAX;

/// Returns the request with invalid UTF-8 in its strings replaced by U+FFFD, which makes it at most
/// three times as long. Everything else is copied unchanged, even if it is damaged.
pub fn repair_utf8(body: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(body.len() + body.len() / 16);
    repair_message(body, &TRACES_DATA, DEPTH_MAX, &mut out);
    out
}

fn repair_message(raw: &[u8], def: &'static MessageDef, depth_left: u32, out: &mut Vec<u8>) {
    let mut reader = ProtobufReader::new(raw);
    loop {
        let before = reader.rest();
        let field = match reader.next_field() {
            Ok(Some(field)) => field,
            Ok(None) => return,
            Err(_) => return out.extend_from_slice(before),
        };
        let known = def.field(field.number).map(|(_, known)| known.kind);
        match (known, field.value) {
            (Some(FieldKind::Text), WireValue::Bytes(text)) if !is_utf8(text) => {
                put_bytes_field(out, field.number, String::from_utf8_lossy(text).as_bytes());
            }
            (Some(FieldKind::Message(inner)), WireValue::Bytes(content)) if depth_left > 0 => {
                let start = begin_message(out, field.number);
                repair_message(content, inner, depth_left - 1, out);
                end_message(out, start);
            }
            _ => out.extend_from_slice(&before[..before.len() - reader.rest().len()]),
        }
    }
}
