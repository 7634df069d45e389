//! The names of series. Series are sorted, so each is written as the difference to the previous
//! one.

use std::collections::HashSet;
use std::hash::Hash;
use std::sync::Arc;

use clew_model::wire::put_varint;

use super::input::{RollupDecodeError, RollupInput, put_text, read_texts};
use super::layout::{FIELDS_MAX, SeriesFieldReader, SeriesLayout};
use crate::families::SeriesFamily;
use crate::identity::RequestKind;
use crate::keys::{NAMES_MAX, SeriesKey, SeriesShape};
use crate::options::RollupFormat;
use crate::series::{CallSide, ConnectionType, NamePrecision, SeriesTiming};
use crate::usage::UsageItem;

/// Written instead of the number of a family for [`RollupSeries::Other`](crate::RollupSeries::Other).
const OTHER: u64 = 255;

/// Written instead of the numbers of their families if the request has a kind. Such series have two
/// more names, followed by that kind.
const CLASSIFIED_REQUEST: u64 = 66;
const CLASSIFIED_OWN: u64 = 67;
const CLASSIFIED_GAP: u64 = 68;

const UNKNOWN: RollupDecodeError = RollupDecodeError("unknown kind of series");

/// A series as numbers: its family, its strings, and the other fields of its shape. The legacy
/// format lacks the dimensions, the precision and the timing.
type EncodedSeriesKey = [u64; FIELDS_MAX];

const _: () = assert!(NAMES_MAX + 2 <= FIELDS_MAX);

/// Appends the strings that `keys` use, and then the series with numbers for their strings, both
/// sorted. Returns the position of each series.
pub(super) fn put_series(
    out: &mut Vec<u8>,
    names: &[Arc<str>],
    keys: &[SeriesKey],
    format: RollupFormat,
    layout: SeriesLayout,
) -> Vec<u64> {
    let (mut numbers, mut used) = (vec![0u32; names.len()], Vec::new());
    for name in keys.iter().flat_map(|key| stored_names(key, format)) {
        if std::mem::replace(&mut numbers[*name as usize], 1) == 0 {
            used.push(*name);
        }
    }
    used.sort_unstable_by_key(|name| &names[*name as usize]);
    put_varint(out, used.len() as u64);
    for (name, position) in used.into_iter().zip(0..) {
        put_text(out, &names[name as usize]);
        numbers[name as usize] = position;
    }
    let fields = Vec::from_iter(keys.iter().map(|key| encode_key(key, &numbers, format)));
    // Sorting by a number with the first fields is much quicker than comparing arrays.
    let prefix =
        |fields: &[u64]| fields[..4].iter().fold(0, |all, one| all << 32 | u128::from(*one));
    let mut sorted = Vec::from_iter(fields.iter().map(|(fields, _)| prefix(fields)).zip(0usize..));
    sorted.sort_unstable_by_key(|(prefix, _)| *prefix);
    for tied in sorted.chunk_by_mut(|a, b| a.0 == b.0) {
        tied.sort_unstable_by_key(|(_, at)| (&fields[*at].0[4..], *at));
    }
    put_varint(out, sorted.len() as u64);
    layout.put(out, sorted.iter().map(|(_, at)| &fields[*at].0[..fields[*at].1]));
    let mut positions = vec![0; sorted.len()];
    for ((_, at), position) in sorted.into_iter().zip(0..) {
        positions[at] = position;
    }
    positions
}

fn stored_names(key: &SeriesKey, format: RollupFormat) -> &[u32] {
    &key.names()[..first_omitted_name(key.shape, format).unwrap_or(key.names().len())]
}

/// The position from which names are empty, and not written.
#[inline]
fn first_omitted_name(shape: SeriesShape, format: RollupFormat) -> Option<usize> {
    match shape.request_kind() {
        Some(RequestKind::Unclassified) => shape.class_qualifier(),
        Some(_) => None,
        None => shape.dimensions().filter(|_| format == RollupFormat::Legacy),
    }
}

/// The fields of a series, and how many they are.
fn encode_key(key: &SeriesKey, numbers: &[u32], format: RollupFormat) -> (EncodedSeriesKey, usize) {
    let family = u64::from(key.shape.family().number());
    let (first, details): (u64, &[u64]) = match key.shape {
        SeriesShape::Operation { kind, status, precision, timing } => {
            (family, &[kind.into(), status.into(), (precision as u64) << 2 | timing as u64])
        }
        SeriesShape::Call { connection, side, timing } => {
            (family, &[connection.number(), side as u64, timing as u64])
        }
        shape if shape.request_kind() == Some(RequestKind::Unclassified) => (family, &[]),
        SeriesShape::Request(kind) => (CLASSIFIED_REQUEST, &[kind as u64]),
        SeriesShape::Own(kind) => (CLASSIFIED_OWN, &[kind as u64]),
        SeriesShape::Gap(kind) => (CLASSIFIED_GAP, &[kind as u64]),
        SeriesShape::Failure(kind) => (family, &[kind as u64]),
        SeriesShape::Peer => (family, &[]),
        SeriesShape::Usage(item) => (family, &[item.number()]),
        SeriesShape::Other(_) => (OTHER, &[family]),
    };
    let details =
        if format == RollupFormat::Legacy { &details[..details.len().min(2)] } else { details };
    let (names, mut fields) = (stored_names(key, format), EncodedSeriesKey::default());
    fields[0] = first;
    for (field, name) in fields[1..].iter_mut().zip(names) {
        *field = numbers[*name as usize].into();
    }
    fields[1 + names.len()..][..details.len()].copy_from_slice(details);
    (fields, 1 + names.len() + details.len())
}

/// Reads the strings and the series of [`put_series`].
pub(super) fn read_series(
    input: &mut RollupInput<'_>,
    format: RollupFormat,
    layout: SeriesLayout,
) -> Result<(Vec<Arc<str>>, Vec<SeriesKey>), RollupDecodeError> {
    let mut names = read_texts(input)?;
    if !names.is_sorted_by(|a, b| a < b) && has_duplicates(&names) {
        return Err(RollupDecodeError("duplicate string"));
    }
    let (strings, is_legacy) = (names.len() as u64, format == RollupFormat::Legacy);
    let empty = names.iter().position(|name| name.is_empty()).unwrap_or(names.len());
    if empty == names.len() {
        names.push(Arc::default());
    }
    let count = input.count(1)?;
    let (mut keys, mut fields, mut length) =
        (Vec::with_capacity(count), EncodedSeriesKey::default(), 0);
    let (mut input, mut is_sorted) = (SeriesFieldReader::new(input, layout)?, true);
    for _ in 0..count {
        let same = input.shared_fields()?;
        if same > 0 && same >= length {
            return Err(RollupDecodeError("duplicate series"));
        }
        let before = fields[same];
        fields[same] = input.first_field(before)?;
        length = count_fields(fields[0], is_legacy)?;
        for (at, field) in fields[..length].iter_mut().enumerate().skip(same + 1) {
            *field = input.later_field(at)?;
        }
        is_sorted &= keys.is_empty() || fields[same] > before;
        let (shape, mut highest) = (decode_shape(&fields[..length], is_legacy)?, 0);
        let omitted = first_omitted_name(shape, format).unwrap_or(NAMES_MAX);
        keys.push(SeriesKey::from_fn(shape, |at| {
            if at >= omitted {
                return u32::try_from(empty).unwrap_or(u32::MAX);
            }
            highest = highest.max(fields[at + 1].saturating_add(1));
            u32::try_from(fields[at + 1]).unwrap_or(u32::MAX)
        }));
        if highest > strings {
            return Err(RollupDecodeError("it refers to a missing string"));
        }
    }
    if !is_sorted && has_duplicates(&keys) {
        return Err(RollupDecodeError("duplicate series"));
    }
    Ok((names, keys))
}

/// Only needed for lists that are not in ascending order.
fn has_duplicates<T: Eq + Hash>(items: &[T]) -> bool {
    HashSet::<&T>::from_iter(items).len() < items.len()
}

/// Number of fields of a series, including the first.
const fn count_fields(kind: u64, is_legacy: bool) -> Result<usize, RollupDecodeError> {
    Ok(match (kind, is_legacy) {
        (0, true) | (3, _) | (5 | CLASSIFIED_REQUEST, false) => 6,
        (1, true) => 7,
        (0, false) | (4, _) => 8,
        (1 | CLASSIFIED_OWN, false) => 9,
        (6 | CLASSIFIED_GAP, false) => 11,
        (2, _) => 3,
        (7, false) => 5,
        (OTHER, _) => 2,
        _ => return Err(UNKNOWN),
    })
}

#[inline]
fn decode_shape(fields: &[u64], is_legacy: bool) -> Result<SeriesShape, RollupDecodeError> {
    fn pick<T: Copy>(all: &[T], number: u64) -> Result<T, RollupDecodeError> {
        usize::try_from(number).ok().and_then(|at| all.get(at)).copied().ok_or(UNKNOWN)
    }
    let byte = |field: u64| u8::try_from(field).map_err(|_| UNKNOWN);
    let (flags, fields) = match fields {
        [0 | 1, .., flags] if !is_legacy => (*flags, &fields[..fields.len() - 1]),
        _ => (0, fields),
    };
    Ok(match *fields {
        [0, .., kind, status] => SeriesShape::Operation {
            kind: byte(kind)?,
            status: byte(status)?,
            precision: pick(&NamePrecision::ALL, flags >> 2)?,
            timing: pick(&SeriesTiming::ALL, flags & 3)?,
        },
        [1, .., connection, side] => SeriesShape::Call {
            connection: ConnectionType::from_number(connection).ok_or(UNKNOWN)?,
            side: pick(&CallSide::ALL, side)?,
            timing: pick(&SeriesTiming::ALL, flags)?,
        },
        [2, ..] => SeriesShape::Request(RequestKind::Unclassified),
        [3, ..] => SeriesShape::Own(RequestKind::Unclassified),
        [4, ..] => SeriesShape::Gap(RequestKind::Unclassified),
        [5, ..] => SeriesShape::Peer,
        [6, .., kind] => SeriesShape::Failure(pick(&RequestKind::CLASSIFIED, kind)?),
        [7, .., item] => SeriesShape::Usage(pick(&UsageItem::ALL, item)?),
        [CLASSIFIED_REQUEST, .., kind] => {
            SeriesShape::Request(pick(&RequestKind::CLASSIFIED, kind)?)
        }
        [CLASSIFIED_OWN, .., kind] => SeriesShape::Own(pick(&RequestKind::CLASSIFIED, kind)?),
        [CLASSIFIED_GAP, .., kind] => SeriesShape::Gap(pick(&RequestKind::CLASSIFIED, kind)?),
        [_, family] => SeriesShape::Other(pick(&SeriesFamily::ALL, family)?),
        _ => return Err(UNKNOWN),
    })
}
