//! Encodes pages in format 3, which has no types. A cluster writes it until its feature level has risen,
//! because nodes of 0.5.0 read nothing newer.

use std::ops::RangeInclusive;

use clew_model::wire::put_varint;

use super::open_page::{FieldColumnBuffer, OpenPage, StringColumnBuffer};
use super::packed::PackedPages;
use crate::error::BlockError;
use crate::page::value_dictionary::{ValueDictionaryWriter, value_hash};
use crate::page::values::{
    FORM_DISTINCT, FORM_PLANES, FORM_SHARED, PageStreams, hex_pattern, ordinal_width,
    sort_by_frequency, write_all, write_hex, write_repeated_ints,
};

/// Numbering mostly distinct values pays only if the value dictionary has this many bytes per value.
const SHARED_BYTES_MIN: usize = 4;

/// A reference to a shorter value saves nothing.
const SHARED_LENGTHS: RangeInclusive<usize> = 4..=usize::MAX;

#[derive(Debug, Default)]
pub(super) struct V3Encoder {
    streams: PageStreams,
}

impl V3Encoder {
    pub(super) fn add(
        &mut self,
        page: &OpenPage,
        dictionary: &mut ValueDictionaryWriter,
        packed: &mut PackedPages,
    ) -> Result<(), BlockError> {
        let out = &mut self.streams;
        out.clear();
        let base = page.parts.iter().map(|part| part.start).min().unwrap_or(0);
        out.codes.extend_from_slice(&base.to_le_bytes());
        put_varint(&mut out.codes, page.parts.len() as u64);
        for part in &page.parts {
            out.plain.extend_from_slice(&part.id.0);
            put_varint(&mut out.codes, part.start - base);
            put_varint(&mut out.codes, part.rows.len() as u64);
        }
        write_ints(&Vec::from_iter(page.rows.iter().map(|row| row.shape.into())), out);
        write_ints(&Vec::from_iter(page.rows.iter().map(|row| row.scope.into())), out);
        // Many blocks have a single page, and should not pay for counting its values.
        let is_first = packed.ends.is_empty();
        for (field, column) in (0..).zip(&page.columns) {
            // A page counts once, so a value is shared from its third page on.
            let share = |value: &[u8]| {
                if is_first || !SHARED_LENGTHS.contains(&value.len()) {
                    return None;
                }
                let hash = value_hash(field, value);
                dictionary.count(hash, 1);
                dictionary.share(field, hash, value)
            };
            match column {
                FieldColumnBuffer::Bytes(column) if !column.numbers.is_empty() => {
                    write_strings(column, &page.bytes, share, out);
                }
                FieldColumnBuffer::Ints(values) => write_ints(values, out),
                FieldColumnBuffer::Empty | FieldColumnBuffer::Bytes(_) => {}
            }
        }
        packed.push(out)
    }
}

/// `bytes` is the page's buffer, and `share` gives the ordinal of a value in the value dictionary.
fn write_strings(
    column: &StringColumnBuffer,
    bytes: &[u8],
    mut share: impl FnMut(&[u8]) -> Option<u32>,
    out: &mut PageStreams,
) {
    let StringColumnBuffer { distinct, numbers } = column;
    let few = distinct.len() * 5 <= numbers.len() * 3 || distinct.len() < 4;
    let all = || Vec::from_iter(numbers.iter().map(|number| column.value(bytes, *number)));
    if !few && let Some(pattern) = hex_pattern(&all()) {
        return write_hex(&all(), &pattern, out);
    }
    let (mut own, _) = sort_by_frequency(distinct.len(), numbers);
    let (mut shared, mut shared_bytes) = (Vec::new(), 0);
    own.retain(|number| {
        let value = column.value(bytes, *number);
        let Some(ordinal) = share(value) else { return true };
        shared.push((ordinal, *number));
        shared_bytes += value.len();
        false
    });
    if !few && shared_bytes < SHARED_BYTES_MIN * numbers.len() {
        return write_all(&all(), out);
    }
    shared.sort_unstable();
    if shared.is_empty() {
        out.codes.push(FORM_DISTINCT);
    } else {
        out.codes.push(FORM_SHARED);
        put_varint(&mut out.codes, shared.len() as u64);
        let mut next = 0;
        for (ordinal, _) in &shared {
            put_varint(&mut out.codes, u64::from(ordinal - next));
            next = ordinal + 1;
        }
    }
    put_varint(&mut out.codes, own.len() as u64);
    for value in own.iter().map(|number| column.value(bytes, *number)) {
        put_varint(&mut out.codes, value.len() as u64);
        out.text.extend_from_slice(value);
    }
    if distinct.len() > 1 {
        let mut ranks = vec![0; distinct.len()];
        for (rank, number) in (0..).zip(shared.iter().map(|(_, number)| number).chain(&own)) {
            ranks[*number as usize] = rank;
        }
        put_numbers(ranks.len(), numbers.iter().map(|at| ranks[*at as usize]), &mut out.codes);
    }
}

fn write_ints(values: &[i64], out: &mut PageStreams) {
    if write_repeated_ints(values, out) {
        return;
    }
    let (Some(&low), Some(&high)) = (values.iter().min(), values.iter().max()) else { return };
    let above = |value: i64| value.wrapping_sub(low).cast_unsigned();
    let width = (64 - above(high).leading_zeros()).div_ceil(8) as usize;
    out.codes.push(FORM_PLANES);
    out.codes.extend_from_slice(&low.to_le_bytes());
    out.codes.push(width.to_le_bytes()[0]);
    for plane in 0..width {
        let into = if plane + 1 == width { &mut out.codes } else { &mut out.plain };
        into.extend(values.iter().map(|value| above(*value).to_le_bytes()[plane]));
    }
}

/// Appends ordinals in a dictionary with `distinct` entries.
fn put_numbers(distinct: usize, numbers: impl Iterator<Item = u32> + Clone, out: &mut Vec<u8>) {
    for plane in 0..ordinal_width(distinct) {
        out.extend(numbers.clone().map(|number| number.to_le_bytes()[plane]));
    }
}
