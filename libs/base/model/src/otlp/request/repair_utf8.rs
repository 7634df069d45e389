//! Repairs invalid UTF-8, which mostly comes from senders that truncate a string inside a
//! character.

use super::VALUE_DEPTH_MAX;
use crate::otlp::schema::{FieldKind, MessageDef, TRACES_DATA};
use crate::otlp::view::is_utf8;
use crate::utf8::{repaired_len, repaired_pieces};
use crate::wire::{ProtobufReader, WireValue, begin_message, end_message, put_len_header};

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

/// Whether [`repair_utf8`] would grow the request beyond `bytes_max`, not counting longer length
/// prefixes. This allocates nothing.
pub fn repair_exceeds(body: &[u8], bytes_max: usize) -> bool {
    let room = bytes_max.saturating_sub(body.len());
    2 * body.len() > room && room_after_repair(body, &TRACES_DATA, DEPTH_MAX, room).is_none()
}

fn room_after_repair(
    raw: &[u8],
    def: &'static MessageDef,
    depth_left: u32,
    room: usize,
) -> Option<usize> {
    ProtobufReader::new(raw).map_while(Result::ok).try_fold(room, |room, field| {
        match (def.field(field.number).map(|(_, known)| known.kind), field.value) {
            (Some(FieldKind::Text), WireValue::Bytes(text)) => {
                let longest = text.len() + room;
                Some(longest - repaired_len(text, longest)?)
            }
            (Some(FieldKind::Message(inner)), WireValue::Bytes(content)) if depth_left > 0 => {
                room_after_repair(content, inner, depth_left - 1, room)
            }
            _ => Some(room),
        }
    })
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
                put_len_header(out, field.number, repaired_pieces(text).map(str::len).sum());
                repaired_pieces(text).for_each(|piece| out.extend_from_slice(piece.as_bytes()));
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
