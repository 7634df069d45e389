//! The names of series. Series are sorted, so each is written as the difference to the previous
//! one.

use std::collections::HashSet;
use std::hash::Hash;

use clew_model::wire::put_varint;

use super::{RollupDecodeError, RollupInput};
use crate::keys::{SeriesKey, SeriesKeys, SeriesShape};
use crate::{CallSide, ConnectionType, SeriesFamily};

/// Written instead of the number of a family for [`RollupSeries::Other`](crate::RollupSeries::Other).
const OTHER: u64 = 255;

const UNKNOWN: RollupDecodeError = RollupDecodeError("unknown kind of series");

/// A series as numbers: its family, its strings, and what else its shape has.
type EncodedSeriesKey = [u64; 8];

/// Adds the strings, and then the series with numbers for their strings, both sorted. Returns the
/// position of each series.
pub(super) fn put_names(out: &mut Vec<u8>, keys: &SeriesKeys) -> Vec<u64> {
    let names = put_strings(out, keys);
    let fields = keys.all().iter().map(|key| encode_key(key, &names));
    let mut sorted: Vec<((EncodedSeriesKey, usize), usize)> = fields.zip(0..).collect();
    sorted.sort_unstable();
    put_varint(out, sorted.len() as u64);
    let (mut before, mut positions): (&[u64], _) = (&[], vec![0; sorted.len()]);
    for (((fields, count), at), position) in sorted.iter().zip(0..) {
        let fields = &fields[..*count];
        let same = fields.iter().zip(before).take_while(|(field, before)| field == before).count();
        put_varint(out, same as u64);
        fields[same..].iter().for_each(|field| put_varint(out, *field));
        (before, positions[*at]) = (fields, position);
    }
    positions
}

/// Adds the names that series have, and returns the position of each.
fn put_strings(out: &mut Vec<u8>, keys: &SeriesKeys) -> Vec<u64> {
    let mut is_used = vec![false; keys.names().len()];
    keys.all().iter().flat_map(SeriesKey::names).for_each(|name| is_used[*name as usize] = true);
    let mut used: Vec<usize> = (0..is_used.len()).filter(|at| is_used[*at]).collect();
    used.sort_unstable_by_key(|at| &keys.names()[*at]);
    put_varint(out, used.len() as u64);
    let mut positions = vec![0; is_used.len()];
    for (at, position) in used.into_iter().zip(0..) {
        let text = &keys.names()[at];
        put_varint(out, text.len() as u64);
        out.extend_from_slice(text.as_bytes());
        positions[at] = position;
    }
    positions
}

/// The fields of a series, and how many they are.
fn encode_key(key: &SeriesKey, names: &[u64]) -> (EncodedSeriesKey, usize) {
    let family = u64::from(key.shape.family().number());
    let (first, details): (u64, &[u64]) = match key.shape {
        SeriesShape::Operation { kind, status } => (family, &[kind.into(), status.into()]),
        SeriesShape::Call { connection, side } => {
            (family, &[connection.number(), u64::from(side == CallSide::Server)])
        }
        SeriesShape::Request | SeriesShape::Own | SeriesShape::Gap => (family, &[]),
        SeriesShape::Other(_) => (OTHER, &[family]),
    };
    let mut fields = [first, 0, 0, 0, 0, 0, 0, 0];
    let rest = key.names().iter().map(|name| names[*name as usize]).chain(details.iter().copied());
    fields[1..].iter_mut().zip(rest).for_each(|(field, value)| *field = value);
    (fields, 1 + key.names().len() + details.len())
}

/// Reads the series of [`put_names`], which has written this many `strings`.
pub(super) fn read_series(
    input: &mut RollupInput<'_>,
    strings: usize,
) -> Result<Vec<SeriesKey>, RollupDecodeError> {
    let count = input.count()?;
    let (mut keys, mut fields, mut length) =
        (Vec::with_capacity(count), EncodedSeriesKey::default(), 0);
    let mut is_sorted = true;
    for _ in 0..count {
        let same = usize::try_from(input.varint()?).unwrap_or(usize::MAX);
        let before = fields;
        if same == 0 {
            fields[0] = input.varint()?;
        } else if same >= length {
            return Err(RollupDecodeError("duplicate series"));
        }
        length = count_fields(fields[0])?;
        for field in &mut fields[same.max(1)..length] {
            *field = input.varint()?;
        }
        is_sorted &= keys.is_empty() || fields[same] > before[same];
        let mut highest = 0;
        keys.push(SeriesKey::from_fn(decode_shape(&fields)?, |at| {
            highest = highest.max(fields[at + 1].saturating_add(1));
            u32::try_from(fields[at + 1]).unwrap_or(u32::MAX)
        }));
        if highest > strings as u64 {
            return Err(RollupDecodeError("it refers to a missing string"));
        }
    }
    if !is_sorted && has_duplicates(&keys) {
        return Err(RollupDecodeError("duplicate series"));
    }
    Ok(keys)
}

/// Only needed for lists that are not in ascending order.
pub(super) fn has_duplicates<T: Eq + Hash>(items: &[T]) -> bool {
    HashSet::<&T>::from_iter(items).len() < items.len()
}

/// Number of fields of a series, including the first.
const fn count_fields(kind: u64) -> Result<usize, RollupDecodeError> {
    Ok(match kind {
        0 | 3 => 6,
        1 => 7,
        2 => 3,
        4 => 8,
        OTHER => 2,
        _ => return Err(UNKNOWN),
    })
}

#[inline]
fn decode_shape(fields: &EncodedSeriesKey) -> Result<SeriesShape, RollupDecodeError> {
    let byte =
        |field: u64| u8::try_from(field).map_err(|_| RollupDecodeError("unknown kind of span"));
    Ok(match *fields {
        [0, _, _, _, kind, status, ..] => {
            SeriesShape::Operation { kind: byte(kind)?, status: byte(status)? }
        }
        [1, .., (2..), _] => return Err(RollupDecodeError("unknown side of a call")),
        [1, .., connection, side, _] => SeriesShape::Call {
            connection: ConnectionType::from_number(connection)
                .ok_or(RollupDecodeError("unknown kind of connection"))?,
            side: if side == 0 { CallSide::Client } else { CallSide::Server },
        },
        [2, ..] => SeriesShape::Request,
        [3, ..] => SeriesShape::Own,
        [4, ..] => SeriesShape::Gap,
        [_, number, ..] => {
            let is_it = |family: &SeriesFamily| u64::from(family.number()) == number;
            SeriesShape::Other(SeriesFamily::ALL.into_iter().find(is_it).ok_or(UNKNOWN)?)
        }
    })
}
