//! Skeletons in messages: the strings, the services, and the traces with their spans. Each list is
//! preceded by its length, and all numbers are varints.

use clew_model::TraceId;
use clew_model::wire::put_varint;

use super::{LinkedSpan, Skeletons};
use crate::codec::{Damaged, Input};
use crate::{Connection, Parent, Peer, ServiceNumber, Span, TextNumber};

const OUT_OF_RANGE: Damaged = Damaged("a number is out of range");

impl Skeletons {
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_varint(&mut out, self.texts.len() as u64);
        for text in &self.texts {
            put_varint(&mut out, text.len() as u64);
            out.extend_from_slice(text.as_bytes());
        }
        put_varint(&mut out, self.services.len() as u64);
        for text in self.services.iter().flat_map(|(name, namespace)| [name, namespace]) {
            put_varint(&mut out, text.0.into());
        }
        put_varint(&mut out, self.traces.len() as u64);
        for (id, spans) in &self.traces {
            out.extend_from_slice(&id.0);
            put_varint(&mut out, spans.len() as u64);
            spans.iter().for_each(|span| put_span(&mut out, span));
        }
        out
    }

    /// # Errors
    /// [`Damaged`].
    pub fn decode(bytes: &[u8]) -> Result<Skeletons, Damaged> {
        let (mut input, mut all) = (Input(bytes), Skeletons::default());
        for _ in 0..input.count()? {
            all.texts.push(input.text()?);
        }
        for _ in 0..input.count()? {
            all.services.push((all.read_text(&mut input)?, all.read_text(&mut input)?));
        }
        for _ in 0..input.count()? {
            let id = TraceId(input.take(16)?.try_into().map_err(|_| OUT_OF_RANGE)?);
            let count = input.count()?;
            let spans = (0..count).map(|_| all.read_span(&mut input, count));
            all.traces.push((id, spans.collect::<Result<_, _>>()?));
        }
        Ok(all)
    }

    fn read_text(&self, input: &mut Input<'_>) -> Result<TextNumber, Damaged> {
        below(input.number()?, self.texts.len()).map(TextNumber)
    }

    fn read_span(&self, input: &mut Input<'_>, spans: usize) -> Result<LinkedSpan, Damaged> {
        let span = Span {
            kind: input.byte()?,
            status: input.byte()?,
            service: ServiceNumber(below(input.number()?, self.services.len())?),
            name: self.read_text(input)?,
            start: input.number()?,
            nanos: input.number()?,
            bytes: input.number()?,
            parent: match input.number()? {
                0 => Parent::Root,
                1 => Parent::Missing,
                coded => Parent::Span(below(coded - 2, spans)?),
            },
            peer: match input.number()?.checked_sub(1).map(Connection::numbered) {
                None => None,
                Some(None) => return Err(OUT_OF_RANGE),
                Some(Some(connection)) => Some(Peer { connection, name: self.read_text(input)? }),
            },
        };
        Ok(LinkedSpan { span, id: input.number()?, parent_id: input.number()? })
    }
}

fn put_span(out: &mut Vec<u8>, LinkedSpan { span, id, parent_id }: &LinkedSpan) {
    let parent = match span.parent {
        Parent::Root => 0,
        Parent::Missing => 1,
        Parent::Span(at) => u64::from(at) + 2,
    };
    out.extend([span.kind, span.status]);
    let mut put = |numbers: &[u64]| numbers.iter().for_each(|number| put_varint(out, *number));
    put(&[span.service.0.into(), span.name.0.into(), span.start, span.nanos, span.bytes, parent]);
    match span.peer {
        None => put(&[0]),
        Some(peer) => put(&[peer.connection.number() + 1, peer.name.0.into()]),
    }
    put(&[*id, *parent_id]);
}

fn below(number: u64, count: usize) -> Result<u32, Damaged> {
    u32::try_from(number).ok().filter(|number| (*number as usize) < count).ok_or(OUT_OF_RANGE)
}
