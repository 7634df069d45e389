//! Decodes the value columns of a page. See [`super::values`] for their encodings.

use bytes::Bytes;
use clew_model::wire::unzigzag;

use super::value_dictionary::FieldDictionary;
use super::values::{
    FORM_ALL, FORM_DISTINCT, FORM_FEW, FORM_HEX, FORM_ONE, FORM_PLANES, FORM_SHARED, FORM_SIGNED,
    FORM_WIDTHS, ordinal_width,
};
use crate::encoding::codec::{SectionReader, to_u32};
use crate::encoding::varying_number::VaryingNumberReader;
use crate::error::BlockError;

const DIGITS: &[u8; 16] = b"0123456789abcdef";

/// The values of one field, in the order of the rows that have it.
#[derive(Debug, Clone, Default)]
pub(super) enum FieldValues {
    #[default]
    Empty,
    Bytes(StringColumnReader),
    Ints(IntColumnReader),
}

/// The three streams of a page, each read from front to back; columns share their memory.
#[derive(Debug)]
pub(super) struct StreamReaders<'a> {
    pub(super) codes: SectionReader<'a>,
    pub(super) text: SectionReader<'a>,
    pub(super) plain: SectionReader<'a>,
    /// The bytes that columns have copied, because they use the value dictionary.
    pub(super) copied_bytes: usize,
    codes_bytes: &'a Bytes,
    text_bytes: &'a Bytes,
    plain_bytes: &'a Bytes,
}

impl<'a> StreamReaders<'a> {
    pub(super) fn new(
        section: &'static str,
        codes: &'a Bytes,
        text: &'a Bytes,
        plain: &'a Bytes,
    ) -> StreamReaders<'a> {
        StreamReaders {
            codes: SectionReader::new(section, codes),
            text: SectionReader::new(section, text),
            plain: SectionReader::new(section, plain),
            copied_bytes: 0,
            codes_bytes: codes,
            text_bytes: text,
            plain_bytes: plain,
        }
    }
}

/// Numbers below 2^32 as they are stored: a plane per byte, the lowest first.
#[derive(Debug, Clone)]
struct BytePlanes {
    bytes: Bytes,
    count: usize,
}

impl BytePlanes {
    #[inline]
    fn get(&self, at: usize) -> Option<usize> {
        if at >= self.count {
            return None;
        }
        if self.bytes.len() == self.count {
            return self.bytes.get(at).map(|number| usize::from(*number));
        }
        let planes = self.bytes.chunks_exact(self.count).enumerate();
        Some(planes.fold(0, |sum, (plane, bytes)| sum | usize::from(bytes[at]) << (8 * plane)))
    }
}

/// A column of byte strings. Values are decoded on demand, since most reads need only a few rows of
/// a page.
#[derive(Debug, Clone)]
pub(crate) struct StringColumnReader {
    count: usize,
    encoding: StringEncoding,
}

#[derive(Debug, Clone)]
enum StringEncoding {
    /// A dictionary: the end offsets of distinct values in `text` and, if there are several, the
    /// ordinal of each value.
    Distinct { text: Bytes, ends: Vec<u32>, numbers: Option<BytePlanes> },
    /// Values of one length.
    FixedLength { text: Bytes, length: usize },
    /// Values with their end offsets.
    All { text: Bytes, ends: Vec<u32> },
    /// A pattern with zeros for the digits, and the digits of each value, two in a byte.
    Hex { pattern: Bytes, digits: Bytes, packed: usize },
}

/// A string of a page or of the value dictionary.
#[derive(Debug, Clone, Copy)]
pub(crate) enum StoredString<'a> {
    Bytes(&'a [u8]),
    /// See [`StringEncoding::Hex`].
    Hex {
        pattern: &'a [u8],
        digits: &'a [u8],
    },
}

impl<'a> StoredString<'a> {
    #[inline]
    pub(super) const fn len(self) -> usize {
        let (StoredString::Bytes(bytes) | StoredString::Hex { pattern: bytes, .. }) = self;
        bytes.len()
    }

    #[inline]
    pub(super) fn append(self, out: &mut Vec<u8>) {
        match self {
            StoredString::Bytes(bytes) => out.extend_from_slice(bytes),
            StoredString::Hex { pattern, digits } => {
                let start = out.len();
                out.extend_from_slice(pattern);
                for (at, gap) in out[start..].iter_mut().filter(|byte| **byte == 0).enumerate() {
                    let pair = digits[at / 2];
                    *gap = DIGITS[usize::from(if at % 2 == 0 { pair >> 4 } else { pair & 15 })];
                }
            }
        }
    }

    /// Its bytes, which are unpacked into `buffer` if necessary.
    #[inline]
    pub(super) fn bytes(self, buffer: &'a mut Vec<u8>) -> &'a [u8] {
        if let StoredString::Bytes(bytes) = self {
            return bytes;
        }
        buffer.clear();
        self.append(buffer);
        buffer
    }
}

/// The value at index `at`, given the end offsets of all values.
#[inline]
pub(super) fn value_between<'t>(text: &'t [u8], ends: &[u32], at: usize) -> Option<&'t [u8]> {
    let end = *ends.get(at)? as usize;
    let start = at.checked_sub(1).map_or(Some(0), |before| ends.get(before).copied())?;
    text.get(start as usize..end)
}

/// Reads many values of a [`StringColumnReader`] without copying more than their digits.
pub(super) struct StringCursor<'a> {
    column: &'a StringColumnReader,
    /// For hexadecimal values: the pattern with the latest digits, and where they go.
    value: Vec<u8>,
    digit_offsets: Vec<usize>,
}

impl StringCursor<'_> {
    /// The value at a position.
    #[inline]
    pub(super) fn get(&mut self, at: usize) -> Option<&[u8]> {
        let StringEncoding::Hex { digits, packed, .. } = &self.column.encoding else {
            return self.column.contiguous_value(at);
        };
        let digits = digits.get(at * packed..(at + 1) * packed)?;
        let (pairs, odd) = self.digit_offsets.as_chunks::<2>();
        for ([high, low], pair) in pairs.iter().zip(digits) {
            self.value[*high] = DIGITS[usize::from(pair >> 4)];
            self.value[*low] = DIGITS[usize::from(pair & 15)];
        }
        if let ([high], Some(pair)) = (odd, digits.last()) {
            self.value[*high] = DIGITS[usize::from(pair >> 4)];
        }
        Some(&self.value)
    }
}

impl StringColumnReader {
    pub(super) fn cursor(&self) -> StringCursor<'_> {
        let value = match &self.encoding {
            StringEncoding::Hex { pattern, .. } => pattern.to_vec(),
            _ => Vec::new(),
        };
        let digit_offsets = (0..value.len()).filter(|at| value[*at] == 0).collect();
        StringCursor { column: self, value, digit_offsets }
    }

    /// Visits each value of the column, and only once if it has a dictionary.
    pub(super) fn visit_distinct(&self, mut visit: impl FnMut(&[u8])) {
        if let StringEncoding::Distinct { text, ends, .. } = &self.encoding {
            return (0..ends.len()).filter_map(|at| value_between(text, ends, at)).for_each(visit);
        }
        let mut cursor = self.cursor();
        (0..self.count).for_each(|at| cursor.get(at).into_iter().for_each(&mut visit));
    }

    /// The dictionary ordinal of the value at a position, if the column has a dictionary.
    #[inline]
    pub(super) fn ordinal_at(&self, at: usize) -> Option<usize> {
        match &self.encoding {
            StringEncoding::Distinct { numbers: Some(numbers), .. } => numbers.get(at),
            StringEncoding::Distinct { numbers: None, .. } => (at < self.count).then_some(0),
            _ => None,
        }
    }

    /// The value at a position.
    #[inline]
    pub(super) fn get(&self, at: usize) -> Option<StoredString<'_>> {
        let StringEncoding::Hex { pattern, digits, packed } = &self.encoding else {
            return self.contiguous_value(at).map(StoredString::Bytes);
        };
        Some(StoredString::Hex { pattern, digits: digits.get(at * packed..(at + 1) * packed)? })
    }

    /// The value at a position, if it is stored contiguously.
    #[inline]
    fn contiguous_value(&self, at: usize) -> Option<&[u8]> {
        match &self.encoding {
            StringEncoding::Distinct { text, ends, .. } => {
                value_between(text, ends, self.ordinal_at(at)?)
            }
            StringEncoding::FixedLength { text, length } => {
                (at < self.count).then(|| text.get(at * length..(at + 1) * length))?
            }
            StringEncoding::All { text, ends } => value_between(text, ends, at),
            StringEncoding::Hex { .. } => None,
        }
    }

    /// Reads a column of `count` values.
    pub(super) fn read(
        from: &mut StreamReaders<'_>,
        count: usize,
        dictionary: Option<&FieldDictionary>,
    ) -> Result<StringColumnReader, BlockError> {
        let encoding = match from.codes.u8()? {
            FORM_DISTINCT => {
                let values = read_own_values(from)?;
                StringColumnReader::read_distinct(from, count, values)?
            }
            FORM_SHARED => {
                let values = read_shared_values(from, dictionary)?;
                StringColumnReader::read_distinct(from, count, values)?
            }
            FORM_ALL => StringColumnReader::read_all(from, count)?,
            FORM_HEX => StringColumnReader::read_hex(from, count)?,
            _ => return Err(from.codes.corrupt("a column has an unknown form")),
        };
        Ok(StringColumnReader { count, encoding })
    }

    fn read_distinct(
        from: &mut StreamReaders<'_>,
        count: usize,
        (text, ends): (Bytes, Vec<u32>),
    ) -> Result<StringEncoding, BlockError> {
        let distinct = ends.len();
        if distinct == 1 {
            return Ok(StringEncoding::Distinct { text, ends, numbers: None });
        }
        let length = count.saturating_mul(ordinal_width(distinct));
        let taken = from.codes.take(length)?;
        let numbers = BytePlanes { bytes: from.codes_bytes.slice_ref(taken), count };
        Ok(StringEncoding::Distinct { text, ends, numbers: Some(numbers) })
    }

    fn read_all(from: &mut StreamReaders<'_>, count: usize) -> Result<StringEncoding, BlockError> {
        match from.codes.varint_u32()?.checked_sub(1) {
            Some(length) => {
                let length = length as usize;
                let bytes = length.saturating_mul(count);
                let text = from.text.take(bytes)?;
                Ok(StringEncoding::FixedLength { text: from.text_bytes.slice_ref(text), length })
            }
            None => {
                let (text, ends) = read_lengths(from, count)?;
                Ok(StringEncoding::All { text, ends })
            }
        }
    }

    fn read_hex(from: &mut StreamReaders<'_>, count: usize) -> Result<StringEncoding, BlockError> {
        let length = from.codes.count(0)?;
        let pattern = from.text.take(length)?;
        let digit_count = pattern.iter().filter(|byte| **byte == 0).count();
        // A pattern with few digits would unpack to far more than is stored.
        if digit_count == 0 || digit_count * 2 < length {
            return Err(from.text.corrupt("a pattern has too few digits"));
        }
        let packed = digit_count.div_ceil(2);
        let digits = from.plain.take(packed.saturating_mul(count))?;
        Ok(StringEncoding::Hex {
            pattern: from.text_bytes.slice_ref(pattern),
            digits: from.plain_bytes.slice_ref(digits),
            packed,
        })
    }

    /// About how many bytes the column takes beside the page's streams.
    pub(crate) fn memory_bytes(&self) -> usize {
        match &self.encoding {
            StringEncoding::Distinct { ends, .. } | StringEncoding::All { ends, .. } => {
                ends.len() * 4
            }
            StringEncoding::FixedLength { .. } | StringEncoding::Hex { .. } => 0,
        }
    }
}

/// Reads a column's inline distinct values. Returns their bytes and end offsets.
fn read_own_values(from: &mut StreamReaders<'_>) -> Result<(Bytes, Vec<u32>), BlockError> {
    let count = from.codes.count(1)?;
    read_lengths(from, count)
}

/// Reads a column's distinct values: first those in the value dictionary, then the inline ones.
/// Ordinals ascend, so even a forged page copies each dictionary entry at most once.
fn read_shared_values(
    from: &mut StreamReaders<'_>,
    dictionary: Option<&FieldDictionary>,
) -> Result<(Bytes, Vec<u32>), BlockError> {
    let count = from.codes.count(1)?;
    let (mut values, mut ends) = (Vec::with_capacity(count + 1), Vec::with_capacity(count));
    let (mut next, mut length) = (0, 0);
    for _ in 0..count {
        let ordinal = next + from.codes.varint_u32()? as usize;
        let value = dictionary.and_then(|dictionary| dictionary.get(ordinal));
        let value = value.ok_or_else(|| from.codes.corrupt("a value is not in the dictionary"))?;
        (next, length) = (ordinal + 1, length + value.len());
        values.push(value);
        ends.push(to_u32(length));
    }
    let (own, own_ends) = read_own_values(from)?;
    values.push(&own);
    ends.extend(own_ends.into_iter().map(|end| to_u32(length + end as usize)));
    from.copied_bytes += length + own.len();
    Ok((values.concat().into(), ends))
}

/// Reads the lengths of values, and the values.
fn read_lengths(
    from: &mut StreamReaders<'_>,
    count: usize,
) -> Result<(Bytes, Vec<u32>), BlockError> {
    let mut ends = Vec::with_capacity(count.min(from.codes.remaining()));
    let mut end = 0u32;
    for _ in 0..count {
        end = end
            .checked_add(from.codes.varint_u32()?)
            .filter(|end| *end as usize <= from.text.remaining())
            .ok_or_else(|| from.text.corrupt("its values are longer than the section"))?;
        ends.push(end);
    }
    let text = from.text.take(end as usize)?;
    Ok((from.text_bytes.slice_ref(text), ends))
}

/// A column of numbers.
#[derive(Debug, Clone)]
pub(crate) enum IntColumnReader {
    /// All the same.
    One {
        value: i64,
        count: usize,
    },
    /// A dictionary, and the ordinal of each value.
    Few {
        values: Vec<i64>,
        numbers: Bytes,
    },
    /// Offsets from the minimum as byte planes: the lower ones from `plain`, the highest from
    /// `codes`.
    Planes {
        low: i64,
        lower: Bytes,
        highest: Bytes,
    },
    All(Vec<i64>),
}

impl IntColumnReader {
    /// Visits each value of the column. It may leave out those that it has visited before.
    pub(super) fn visit_distinct(&self, mut visit: impl FnMut(i64)) {
        match self {
            IntColumnReader::One { value, .. } => visit(*value),
            IntColumnReader::Few { values, .. } => values.iter().copied().for_each(visit),
            IntColumnReader::Planes { .. } | IntColumnReader::All(_) => {
                let mut before = None;
                let values = (0..).map_while(|at| self.get(at));
                values.filter(|value| before.replace(*value) != Some(*value)).for_each(visit);
            }
        }
    }

    /// The dictionary ordinal of the value at a position.
    #[inline]
    pub(super) fn ordinal_at(&self, at: usize) -> Option<usize> {
        match self {
            IntColumnReader::One { count, .. } => (at < *count).then_some(0),
            IntColumnReader::Few { numbers, .. } => {
                numbers.get(at).map(|number| usize::from(*number))
            }
            IntColumnReader::Planes { .. } | IntColumnReader::All(_) => None,
        }
    }

    /// The value at a position.
    #[inline]
    pub(crate) fn get(&self, at: usize) -> Option<i64> {
        match self {
            IntColumnReader::One { value, count } => (at < *count).then_some(*value),
            IntColumnReader::Few { values, numbers } => {
                values.get(usize::from(*numbers.get(at)?)).copied()
            }
            IntColumnReader::All(values) => values.get(at).copied(),
            IntColumnReader::Planes { low, lower, highest } => {
                let count = highest.len();
                let top = u64::from(*highest.get(at)?);
                let planes = lower.chunks_exact(count);
                let shift = 8 * planes.len();
                let above = planes.enumerate().fold(top << shift, |sum, (plane, bytes)| {
                    sum | u64::from(bytes[at]) << (8 * plane)
                });
                Some(low.wrapping_add(above.cast_signed()))
            }
        }
    }

    /// About how many bytes the column takes beside the page's streams.
    pub(crate) fn memory_bytes(&self) -> usize {
        match self {
            IntColumnReader::Few { values, .. } | IntColumnReader::All(values) => values.len() * 8,
            IntColumnReader::One { .. } | IntColumnReader::Planes { .. } => 0,
        }
    }

    /// Reads a column of `count` numbers.
    pub(super) fn read(
        from: &mut StreamReaders<'_>,
        count: usize,
    ) -> Result<IntColumnReader, BlockError> {
        if count == 0 {
            return Ok(IntColumnReader::One { value: 0, count });
        }
        match from.codes.u8()? {
            FORM_ONE => {
                Ok(IntColumnReader::One { value: unzigzag(from.codes.short_varint()?), count })
            }
            FORM_FEW => {
                let distinct = usize::from(from.codes.u8()?) + 1;
                let mut values = Vec::with_capacity(distinct);
                for _ in 0..distinct {
                    values.push(unzigzag(from.codes.short_varint()?));
                }
                let numbers = from.codes.take(count)?;
                Ok(IntColumnReader::Few { values, numbers: from.codes_bytes.slice_ref(numbers) })
            }
            FORM_WIDTHS => {
                let low = unzigzag(from.codes.varint()?);
                let mut value = low;
                IntColumnReader::read_varying(from, count, |code, bits| {
                    if let Some(code) = code.checked_sub(1) {
                        value = low.wrapping_add_unsigned(bits.read(code.into()));
                    }
                    value
                })
            }
            FORM_SIGNED => IntColumnReader::read_varying(from, count, |code, bits| {
                bits.read((code / 2).into()).cast_signed() ^ -i64::from(code % 2)
            }),
            FORM_PLANES => {
                let low = i64::from_le_bytes(from.codes.array()?);
                let width = usize::from(from.codes.u8()?);
                if !(1..=8).contains(&width) {
                    return Err(from.codes.corrupt("a number is too wide"));
                }
                let lower = from.plain.take(count.saturating_mul(width - 1))?;
                let highest = from.codes.take(count)?;
                Ok(IntColumnReader::Planes {
                    low,
                    lower: from.plain_bytes.slice_ref(lower),
                    highest: from.codes_bytes.slice_ref(highest),
                })
            }
            _ => Err(from.codes.corrupt("a column has an unknown form")),
        }
    }

    /// Reads a code for each number, and the bits with which `decode` completes them.
    #[inline]
    fn read_varying(
        from: &mut StreamReaders<'_>,
        count: usize,
        mut decode: impl FnMut(u8, &mut VaryingNumberReader<'_>) -> i64,
    ) -> Result<IntColumnReader, BlockError> {
        let (codes, length) = (from.codes.take(count)?, from.codes.varint_u32()? as usize);
        let mut bits = VaryingNumberReader::new(from.plain.take(length)?);
        let values = Vec::from_iter(codes.iter().map(|code| decode(*code, &mut bits)));
        match bits.is_at_end() {
            true => Ok(IntColumnReader::All(values)),
            false => Err(from.codes.corrupt("its numbers do not fit their bits")),
        }
    }
}

#[cfg(test)]
mod tests;
