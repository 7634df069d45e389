//! Joins the parts in which Zipkin's clients may report a span.
//!
//! Parts belong together if they have the same ID and the same flag `shared`, and if neither their
//! kinds nor their local endpoints contradict each other. The span has the tags and annotations of
//! all of them. Where parts disagree on a value, a fixed order decides, never that of arrival.
//!
//! So joining is commutative and idempotent. It is also associative, unless a part fits several
//! spans: that part goes to the first of those that are known when it is joined.

mod part;

use self::part::SpanPart;
use super::SpanRecord;
use crate::inject_bug;
use crate::otlp::view::kind;

/// A part is compared with at most this many spans of its ID, so that the work stays linear.
const CANDIDATES_MAX: usize = 64;

/// Parts stay spans of their own if they would be larger than this together. Otherwise a sender
/// could grow a span until no block has room for it.
const JOINED_BYTES_MAX: usize = 64 << 20;

/// Whether two spans from Zipkin with the same ID and these kinds can be parts of one.
pub const fn may_be_parts(one: i32, other: i32) -> bool {
    one == other || one == kind::INTERNAL || other == kind::INTERNAL
}

/// The spans that these parts make up, in no particular order.
pub(super) fn join_span_parts(mut records: Vec<SpanRecord>) -> Vec<SpanRecord> {
    records.sort_unstable();
    records.dedup();
    let (mut parts, mut spans) = (Vec::new(), Vec::new());
    for record in &records {
        match SpanPart::parse(record) {
            Some(part) => parts.push(part),
            None => spans.push(record.clone()),
        }
    }
    parts.sort_by_key(|part| (part.id(), part.rank()));
    inject_bug!("bug::span_parts_replace", parts.dedup_by_key(|part| part.id()));
    for of_id in parts.chunk_by_mut(|a, b| a.id() == b.id()) {
        for span in join_compatible(of_id.iter_mut().map(std::mem::take)) {
            let joined = (span.records.len() > 1).then(|| span.encode());
            match joined.filter(|joined| joined.bytes.len() <= JOINED_BYTES_MAX) {
                Some(joined) => spans.push(joined),
                None => spans.extend(span.records.into_iter().cloned()),
            }
        }
    }
    spans
}

/// Adds each part to the span that it has most in common with, and among those to the first.
fn join_compatible<'a>(parts: impl Iterator<Item = SpanPart<'a>>) -> Vec<SpanPart<'a>> {
    let mut spans: Vec<SpanPart<'a>> = Vec::new();
    for part in parts {
        let candidates = spans.iter_mut().rev().take(CANDIDATES_MAX);
        let compatible = candidates.filter_map(|span| Some((span.agreement(&part)?, span)));
        match compatible.max_by_key(|(agreement, _)| *agreement) {
            Some((_, span)) => span.absorb(part),
            None => spans.push(part),
        }
    }
    spans
}
