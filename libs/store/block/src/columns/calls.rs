//! The columns that place a span in its trace: parent, kind, status and resource. They depend on each
//! other, and traces repeat them together. So from format 4 on, one byte per row has nearly all of that.
//!
//! Stored form: a compressed stream with a [`CallCode`] for each row, followed by the numbers that
//! these leave out, row by row (varints).

use std::sync::OnceLock;

use bytes::Bytes;
use clew_model::wire::put_varint;

use super::lazy::{ColumnEncoding, LazyColumn};
use super::{ParentLocation, SECTION};
use crate::encoding::bitpacking::PackedColumn;
use crate::encoding::codec::{Compressor, SectionReader, read_compressed, to_u32};
use crate::error::BlockError;

const KINDS: u8 = 6;
const STATUSES: u8 = 3;

/// The usual size of a row's decoded columns.
const DECODED_ROW_BYTES: usize = 5;

/// A column that is stored with the calls. Formats 2 and 3 store these separately, in this order.
#[derive(Debug, Clone, Copy)]
pub(crate) enum CallColumn {
    Resources,
    Kinds,
    Statuses,
    Parents,
}

/// The values of a row, by [`CallColumn`].
pub(super) type CallRow = [u64; 4];

/// How a row names its parent.
mod parent_code {
    /// 0 and 1 mean the same as in the parent column.
    pub(super) const ELSEWHERE: u8 = 1;
    /// The value of the parent column follows.
    pub(super) const DISTANT: u8 = 2;
    /// The row before. Higher codes count up through its ancestors, so the children of one span have
    /// the same code however many they are.
    pub(super) const PREVIOUS: u8 = 3;
    pub(super) const COUNT: u8 = 7;
}

/// The byte of a row.
#[derive(Debug, Clone, Copy)]
struct CallCode {
    parent: u8,
    kind: u8,
    status: u8,
    /// Whether its resource follows. Otherwise it has that of its parent, or else of the row before.
    has_resource: bool,
}

impl CallCode {
    const fn to_byte(self) -> u8 {
        ((self.parent * KINDS + self.kind) * STATUSES + self.status) * 2 + self.has_resource as u8
    }

    #[inline]
    const fn from_byte(byte: u8) -> CallCode {
        CallCode {
            parent: byte / 2 / STATUSES / KINDS,
            kind: byte / 2 / STATUSES % KINDS,
            status: byte / 2 % STATUSES,
            has_resource: byte % 2 == 1,
        }
    }
}

/// The position of the parent among the rows before `at`, if it is one of them.
#[inline]
fn earlier_parent(at: usize, coded: u64) -> Option<usize> {
    match ParentLocation::decode(to_u32(at), coded)? {
        ParentLocation::Row(parent) => Some(parent as usize).filter(|parent| *parent < at),
        ParentLocation::Root | ParentLocation::Elsewhere => None,
    }
}

/// The last of the `earlier` rows and its ancestors, as values of the next row's parent column.
#[inline]
fn near_parents(earlier: &[CallRow]) -> impl Iterator<Item = u64> {
    let parent = |at: &usize| earlier_parent(*at, earlier[*at][CallColumn::Parents as usize]);
    std::iter::successors(earlier.len().checked_sub(1), parent)
        .take((parent_code::COUNT - parent_code::PREVIOUS).into())
        .map(|at| ParentLocation::Row(to_u32(at)).encode(to_u32(earlier.len())))
}

#[inline]
fn usual_resource(earlier: &[CallRow], parent: u64) -> u64 {
    let row = earlier_parent(earlier.len(), parent).map_or(earlier.last(), |at| earlier.get(at));
    row.map_or(0, |row| row[CallColumn::Resources as usize])
}

/// Appends the rows of a page. Kinds and statuses are those of OTLP.
pub(super) fn put_calls(
    out: &mut Vec<u8>,
    rows: &[CallRow],
    zstd: &mut Compressor,
) -> Result<(), BlockError> {
    let (mut codes, mut numbers) = (Vec::with_capacity(2 * rows.len()), Vec::new());
    for (at, &[resource, kind, status, parent]) in rows.iter().enumerate() {
        let small = |number: u64, count: u8| u8::try_from(number).ok().filter(|it| *it < count);
        let near =
            || (parent_code::PREVIOUS..).zip(near_parents(&rows[..at])).find(|it| it.1 == parent);
        let unknown = || BlockError::corrupt(SECTION, "a kind or a status is unknown");
        let code = CallCode {
            parent: small(parent, parent_code::DISTANT)
                .or_else(|| Some(near()?.0))
                .unwrap_or(parent_code::DISTANT),
            kind: small(kind, KINDS).ok_or_else(unknown)?,
            status: small(status, STATUSES).ok_or_else(unknown)?,
            has_resource: resource != usual_resource(&rows[..at], parent),
        };
        codes.push(code.to_byte());
        if code.parent == parent_code::DISTANT {
            put_varint(&mut numbers, parent);
        }
        if code.has_resource {
            put_varint(&mut numbers, resource);
        }
    }
    zstd.put_compressed(out, &[&codes, &numbers])
}

fn parse_calls(stored: &[u8], count: u32) -> Result<[PackedColumn; 4], BlockError> {
    // A row has a byte, and up to two numbers.
    let raw = read_compressed(&mut SectionReader::new(SECTION, stored), 21 * count as usize)?;
    let mut reader = SectionReader::new(SECTION, &raw);
    let codes = reader.take(count as usize)?;
    let mut rows: Vec<CallRow> = Vec::with_capacity(codes.len());
    for code in codes.iter().copied().map(CallCode::from_byte) {
        let parent = match code.parent {
            ..=parent_code::ELSEWHERE => code.parent.into(),
            parent_code::DISTANT => reader.short_varint()?,
            near => near_parents(&rows)
                .nth((near - parent_code::PREVIOUS).into())
                .ok_or_else(|| reader.corrupt("a parent is missing"))?,
        };
        let resource =
            if code.has_resource { reader.short_varint()? } else { usual_resource(&rows, parent) };
        rows.push([resource, code.kind.into(), code.status.into(), parent]);
    }
    reader.finish()?;
    Ok(std::array::from_fn(|at| PackedColumn::aligned(rows.iter().map(|row| row[at]))))
}

/// The columns of a page, which are decoded on first use.
#[derive(Debug, Clone)]
pub(super) enum CallColumns {
    /// Before format 4.
    Apart([LazyColumn; 4]),
    Joint {
        stored: Bytes,
        rows: u32,
        /// `None` if they are malformed.
        decoded: OnceLock<Option<[PackedColumn; 4]>>,
    },
}

impl CallColumns {
    /// Takes four columns from the front of `rest`.
    pub(super) fn take_apart(
        rest: &mut Bytes,
        rows: u32,
        encoding: ColumnEncoding,
    ) -> Result<CallColumns, BlockError> {
        let mut next = || LazyColumn::take(rest, rows, encoding);
        Ok(CallColumns::Apart([next()?, next()?, next()?, next()?]))
    }

    /// Takes what [`put_calls`] wrote from the front of `rest`.
    pub(super) fn take_joint(rest: &mut Bytes, rows: u32) -> Result<CallColumns, BlockError> {
        let mut reader = SectionReader::new(SECTION, rest);
        let (_raw_length, _frame) = (reader.varint_u32()?, reader.bytes()?);
        let stored = rest.split_to(rest.len() - reader.remaining());
        Ok(CallColumns::Joint { stored, rows, decoded: OnceLock::new() })
    }

    /// The values of a column. A malformed one has none, and fails [`CallColumns::check`] from then on.
    #[inline]
    pub(super) fn values(&self, column: CallColumn) -> &PackedColumn {
        match self {
            CallColumns::Apart(columns) => columns[column as usize].values(),
            CallColumns::Joint { stored, rows, decoded } => decoded
                .get_or_init(|| parse_calls(stored, *rows).ok())
                .as_ref()
                .map_or(PackedColumn::empty(), |columns| &columns[column as usize]),
        }
    }

    /// Decodes the columns now, and releases their stored form.
    pub(super) fn decode_eagerly(&mut self) -> Result<(), BlockError> {
        self.values(CallColumn::Parents);
        match self {
            CallColumns::Apart(columns) => {
                columns.iter_mut().try_for_each(LazyColumn::decode_eagerly)?
            }
            CallColumns::Joint { stored, .. } => *stored = Bytes::new(),
        }
        self.check()
    }

    pub(super) fn check(&self) -> Result<(), BlockError> {
        match self {
            CallColumns::Apart(columns) => columns.iter().try_for_each(LazyColumn::check),
            CallColumns::Joint { decoded, .. } => super::lazy::check_decoded(decoded),
        }
    }

    /// About how much memory decoding adds.
    pub(super) fn decoded_bytes(&self) -> usize {
        match self {
            CallColumns::Apart(columns) => columns.iter().map(LazyColumn::decoded_bytes).sum(),
            CallColumns::Joint { rows, .. } => *rows as usize * DECODED_ROW_BYTES,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn stored(rows: &[CallRow]) -> Vec<u8> {
        let mut out = Vec::new();
        put_calls(&mut out, rows, &mut Compressor::default()).unwrap();
        out
    }

    proptest! {
        #[test]
        fn rows_round_trip(
            rows in prop::collection::vec(
                [prop_oneof![0u64..3, any::<u64>()].boxed(), (0u64..6).boxed(), (0u64..3).boxed(), (0u64..14).boxed()],
                0..300,
            ),
        ) {
            let columns = parse_calls(&stored(&rows), to_u32(rows.len())).unwrap();
            let row = |at| columns.each_ref().map(|column| column.get(at).unwrap());
            prop_assert_eq!(Vec::from_iter((0..to_u32(rows.len())).map(row)), rows);
        }

        #[test]
        fn any_stream_is_columns_or_an_error(raw: Vec<u8>, rows in 0u32..60) {
            let mut stored = Vec::new();
            Compressor::default().put_compressed(&mut stored, &[&raw]).unwrap();
            if let Ok(columns) = parse_calls(&stored, rows) {
                prop_assert!(columns.iter().all(|column| column.len() == rows as usize));
            }
        }
    }

    #[test]
    fn many_children_of_one_span_take_no_room() {
        let child = |row: u32| [7, 3, 0, ParentLocation::Row(0).encode(row)];
        let rows = Vec::from_iter([[7, 2, 0, 0]].into_iter().chain((1..1_000).map(child)));
        assert!(stored(&rows).len() < 40, "{}", stored(&rows).len());
    }
}
