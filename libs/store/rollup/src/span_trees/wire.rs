//! Span trees in messages and in blocks: the strings, the services, and the traces. Each list is
//! preceded by its length. A trace has its ID, the number of its spans, their size in bytes, and
//! the spans. IDs are plain bytes, all other numbers are varints, and the start of a span is the
//! difference to the previous one of its trace. From the rules V1 on, each span has its dimensions,
//! and a prefix tells the rules. From V2 on, its traits follow.

use clew_model::TraceId;
use clew_model::semconv::{CountingRules, SpanPurpose};
use clew_model::wire::put_varint;

use super::{LinkedSpan, SpanTreeFragment, SpanTrees};
use crate::codec::input::{
    OUT_OF_RANGE, RollupDecodeError, RollupInput, put_texts, read_texts, reader, unzigzag, zigzag,
};
use crate::options::decode_rules;
use crate::series::ConnectionType;
use crate::span::{RollupParent, RollupSpan, ServiceId, SpanTraits, StringId, UninstrumentedPeer};

/// Precedes the number of the rules. Without a prefix, the two would be services without strings, so
/// a reader refuses all rules that it does not know.
const PREFIX: u8 = 0;

/// Flags that are added to the number of a span's purpose.
const IS_REJECTED: u8 = 0x10;
const MAY_BE_PART: u8 = 0x20;
const HAS_LIBRARY: u8 = 0x40;
const HAS_ROUTE: u8 = 0x80;

impl SpanTrees {
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        if self.rules >= CountingRules::V1 {
            out.extend([PREFIX, self.rules.number()]);
        }
        put_texts(&mut out, &self.texts);
        put_varint(&mut out, self.services.len() as u64);
        for text in self.services.iter().flat_map(|(name, namespace)| [name, namespace]) {
            put_varint(&mut out, text.0.into());
        }
        put_varint(&mut out, self.traces.len() as u64);
        let mut body = Vec::new();
        for SpanTreeFragment { id, spans, .. } in &self.traces {
            let mut before = 0;
            for linked in spans.iter() {
                put_span(&mut body, linked, std::mem::replace(&mut before, linked.span.start));
                if self.rules >= CountingRules::V1 {
                    put_varint(
                        &mut body,
                        linked.span.dimensions.map_or(0, |text| u64::from(text.0) + 1),
                    );
                }
                if self.rules >= CountingRules::V2 {
                    put_traits(&mut body, linked);
                }
            }
            out.extend_from_slice(&id.0);
            put_varint(&mut out, spans.len() as u64);
            put_varint(&mut out, body.len() as u64);
            out.append(&mut body);
        }
        out
    }

    /// # Errors
    /// [`RollupDecodeError`].
    pub fn decode(bytes: &[u8]) -> Result<SpanTrees, RollupDecodeError> {
        let (rules, mut input) = match bytes {
            [PREFIX, number @ 1..=u8::MAX, rest @ ..] => {
                (decode_rules((*number).into())?, reader(rest))
            }
            _ => (CountingRules::V0, reader(bytes)),
        };
        let mut all = SpanTrees { texts: read_texts(&mut input)?, rules, ..SpanTrees::default() };
        for _ in 0..input.count(1)? {
            all.services.push((all.read_text(&mut input)?, all.read_text(&mut input)?));
        }
        let mut spans = Vec::new();
        for _ in 0..input.count(1)? {
            let (id, count, length) = (TraceId(input.array()?), input.count(1)?, input.count(1)?);
            all.read_spans(reader(input.take(length)?), count, &mut spans)?;
            all.traces.push(SpanTreeFragment::new(id, &spans));
        }
        Ok(all)
    }

    fn read_spans(
        &self,
        mut input: RollupInput<'_>,
        count: usize,
        spans: &mut Vec<LinkedSpan>,
    ) -> Result<(), RollupDecodeError> {
        spans.clear();
        for _ in 0..count {
            let before = spans.last().map_or(0, |linked| linked.span.start);
            spans.push(self.read_span(&mut input, count, before)?);
        }
        Ok(())
    }

    #[inline(always)]
    fn read_text(&self, input: &mut RollupInput<'_>) -> Result<StringId, RollupDecodeError> {
        below(input.varint()?, self.texts.len()).map(StringId)
    }

    #[inline(always)]
    fn read_span(
        &self,
        input: &mut RollupInput<'_>,
        spans: usize,
        before: u64,
    ) -> Result<LinkedSpan, RollupDecodeError> {
        let mut span = RollupSpan {
            dimensions: None,
            traits: SpanTraits::default(),
            kind: input.u8()?,
            status: input.u8()?,
            service: ServiceId(below(input.varint()?, self.services.len())?),
            name: self.read_text(input)?,
            start: before.wrapping_add(unzigzag(input.varint()?)),
            nanos: input.varint()?,
            bytes: input.varint()?,
            parent: match input.varint()? {
                0 => RollupParent::Root,
                1 => RollupParent::Missing,
                coded => RollupParent::Span(below(coded - 2, spans)?),
            },
            peer: match input.varint()?.checked_sub(1).map(ConnectionType::from_number) {
                None => None,
                Some(None) => return Err(OUT_OF_RANGE),
                Some(Some(connection)) => {
                    Some(UninstrumentedPeer { connection, name: self.read_text(input)? })
                }
            },
        };
        let mut id = || input.array().map(u64::from_be_bytes);
        let (id, parent_id) = (id()?, if span.parent == RollupParent::Missing { id()? } else { 0 });
        if self.rules >= CountingRules::V1
            && let Some(text) = input.varint()?.checked_sub(1)
        {
            span.dimensions = Some(StringId(below(text, self.texts.len())?));
        }
        let mut may_be_part = false;
        if self.rules >= CountingRules::V2 {
            let flags = input.u8()?;
            may_be_part = flags & MAY_BE_PART != 0;
            let purpose =
                usize::from(flags & !(IS_REJECTED | MAY_BE_PART | HAS_LIBRARY | HAS_ROUTE));
            span.traits = SpanTraits {
                purpose: *SpanPurpose::ALL.get(purpose).ok_or(OUT_OF_RANGE)?,
                library: if flags & HAS_LIBRARY == 0 { 0 } else { input.u32()? },
                route: if flags & HAS_ROUTE == 0 { None } else { Some(self.read_text(input)?) },
                is_rejected: flags & IS_REJECTED != 0,
            };
        }
        Ok(LinkedSpan { span, id, parent_id, may_be_part })
    }
}

fn put_traits(out: &mut Vec<u8>, linked: &LinkedSpan) {
    let SpanTraits { purpose, library, route, is_rejected } = linked.span.traits;
    let flag = |flag: u8, is_set: bool| if is_set { flag } else { 0 };
    out.push(
        purpose as u8
            | flag(IS_REJECTED, is_rejected)
            | flag(MAY_BE_PART, linked.may_be_part)
            | flag(HAS_LIBRARY, library != 0)
            | flag(HAS_ROUTE, route.is_some()),
    );
    if library != 0 {
        out.extend(library.to_le_bytes());
    }
    if let Some(route) = route {
        put_varint(out, route.0.into());
    }
}

fn put_span(out: &mut Vec<u8>, LinkedSpan { span, id, parent_id, .. }: &LinkedSpan, before: u64) {
    let parent = match span.parent {
        RollupParent::Root => 0,
        RollupParent::Missing => 1,
        RollupParent::Span(at) => u64::from(at) + 2,
    };
    out.extend([span.kind, span.status]);
    let mut put = |numbers: &[u64]| numbers.iter().for_each(|number| put_varint(out, *number));
    let later = zigzag(span.start.wrapping_sub(before));
    put(&[span.service.0.into(), span.name.0.into(), later, span.nanos, span.bytes, parent]);
    match span.peer {
        None => put(&[0]),
        Some(peer) => put(&[peer.connection.number() + 1, peer.name.0.into()]),
    }
    out.extend(id.to_be_bytes());
    if span.parent == RollupParent::Missing {
        out.extend(parent_id.to_be_bytes());
    }
}

#[inline]
fn below(number: u64, count: usize) -> Result<u32, RollupDecodeError> {
    u32::try_from(number).ok().filter(|number| (*number as usize) < count).ok_or(OUT_OF_RANGE)
}
