//! The order of the numbers that make up encoded series. A series is the number of fields that it
//! shares with the previous one, and its other fields.

use clew_model::semconv::CountingRules;
use clew_model::wire::put_varint;

use super::input::{RollupDecodeError, RollupInput, reader};

/// The most fields of a series. This is part of the format.
pub(super) const FIELDS_MAX: usize = 11;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SeriesLayout {
    /// Series by series.
    Rows,
    /// Field by field, which compresses better. Each column is preceded by its length. The first
    /// has the number of shared fields, and the second by how much the field after them has grown.
    Columns,
}

impl SeriesLayout {
    /// Columns were introduced together with the rules V2.
    pub(crate) fn for_rules(rules: CountingRules) -> SeriesLayout {
        if rules >= CountingRules::V2 { SeriesLayout::Columns } else { SeriesLayout::Rows }
    }

    /// Appends the fields of distinct, ascending series.
    pub(super) fn put<'a>(self, out: &mut Vec<u8>, series: impl Iterator<Item = &'a [u64]>) {
        let mut columns: [Vec<u8>; FIELDS_MAX + 1] = Default::default();
        let mut before: &[u64] = &[];
        for fields in series {
            let same = fields.iter().zip(before).take_while(|(own, other)| own == other).count();
            if self == SeriesLayout::Rows {
                put_varint(out, same as u64);
                fields[same..].iter().for_each(|field| put_varint(out, *field));
            } else {
                put_varint(&mut columns[0], same as u64);
                for (at, field) in fields.iter().enumerate().skip(same) {
                    match at == same {
                        true => put_varint(&mut columns[1], field - before.get(at).unwrap_or(&0)),
                        false => put_varint(&mut columns[at + 1], *field),
                    }
                }
            }
            before = fields;
        }
        if self == SeriesLayout::Columns {
            for column in columns {
                put_varint(out, column.len() as u64);
                out.extend(column);
            }
        }
    }
}

/// Reads the fields of series keys from the row or the columnar layout.
pub(super) struct SeriesFieldReader<'a, 'b> {
    input: &'b mut RollupInput<'a>,
    /// Empty for rows.
    columns: Vec<RollupInput<'a>>,
}

impl<'a, 'b> SeriesFieldReader<'a, 'b> {
    pub(super) fn new(
        input: &'b mut RollupInput<'a>,
        layout: SeriesLayout,
    ) -> Result<Self, RollupDecodeError> {
        let count = if layout == SeriesLayout::Columns { FIELDS_MAX + 1 } else { 0 };
        let columns = (0..count).map(|_| input.bytes().map(reader)).collect::<Result<_, _>>()?;
        Ok(SeriesFieldReader { input, columns })
    }

    /// How many fields the next series shares with the previous one.
    #[inline]
    pub(super) fn shared_fields(&mut self) -> Result<usize, RollupDecodeError> {
        Ok(usize::try_from(self.read(0)?).unwrap_or(usize::MAX))
    }

    /// The first field that differs, given its previous value.
    #[inline]
    pub(super) fn first_field(&mut self, before: u64) -> Result<u64, RollupDecodeError> {
        Ok(self.read(1)?.saturating_add(if self.columns.is_empty() { 0 } else { before }))
    }

    #[inline]
    pub(super) fn later_field(&mut self, at: usize) -> Result<u64, RollupDecodeError> {
        self.read(at + 1)
    }

    #[inline]
    fn read(&mut self, column: usize) -> Result<u64, RollupDecodeError> {
        self.columns.get_mut(column).unwrap_or(self.input).varint()
    }
}
