//! Encodes pages in format 4: each row as a [type](crate::page::types) and its open values.
//!
//! Trace IDs are random, so the first pages are a fair sample of a block. They are held back until they
//! have shown which fields go into types, and what text the others repeat.

use clew_model::wire::put_varint;

use super::constant_fields::choose_constant_fields;
use super::open_page::{FieldColumnBuffer, OpenPage, SHARED, StringColumnBuffer};
use super::packed::PackedPages;
use super::slots::{DistinctValues, PageSlots};
use crate::encoding::codec::{put_bytes, to_u32};
use crate::error::BlockError;
use crate::page::event_times::EventClock;
use crate::page::open_values::ValueCode;
use crate::page::shapes::SpanShapes;
use crate::page::types::{OPEN, SpanType, SpanTypesBuilder};
use crate::page::value_dictionary::{ValueDictionary, ValueDictionaryWriter};
use crate::page::values::{PageStreams, write_own_strings, write_varying_ints};

/// The sample ends with the page that brings it to this size as OTLP.
const SAMPLE_BYTES: usize = 8 << 20;

/// The most codes and text of the sample that later pages can refer to.
const COMMON_CODES_BYTES: usize = 32 << 10;
const COMMON_TEXT_BYTES: usize = 128 << 10;

/// By field, the ordinal that each distinct value of a page has in the value dictionary.
pub(super) type SharedOrdinals = Vec<Vec<Option<u32>>>;

/// A page whose values have been counted.
pub(super) struct CountedPage {
    pub(super) page: OpenPage,
    pub(super) slots: PageSlots,
    /// By the ordinal of the field.
    pub(super) values: Vec<DistinctValues>,
}

pub(super) struct TypedEncoder {
    types: SpanTypesBuilder,
    sample: Vec<CountedPage>,
    /// Whether the common values of each field go into types. `None` until the sample is complete.
    constant_fields: Option<Vec<bool>>,
    /// The type of each row of the block so far.
    row_types: Vec<u32>,
    /// The zstd dictionaries of the pages' codes and text.
    common: [Vec<u8>; 2],
    streams: PageStreams,
}

impl TypedEncoder {
    pub(super) fn new(seed: u64) -> TypedEncoder {
        TypedEncoder {
            types: SpanTypesBuilder::new(seed),
            sample: Vec::new(),
            constant_fields: None,
            row_types: Vec::new(),
            common: Default::default(),
            streams: PageStreams::default(),
        }
    }

    /// Takes the rows of `open`, which the caller may then reuse. Returns no ordinals while the page is
    /// held back as part of the sample.
    pub(super) fn add(
        &mut self,
        open: &mut OpenPage,
        shapes: &SpanShapes,
        dictionary: &mut ValueDictionaryWriter,
        out: &mut PackedPages,
    ) -> Result<SharedOrdinals, BlockError> {
        let (mut page, constant) = (std::mem::take(open), self.constant_fields.as_deref());
        let slots = PageSlots::new(&page, shapes);
        if let Some(field) = shapes.event_time_field()
            && let Some(FieldColumnBuffer::Ints(times)) = page.columns.get_mut(field as usize)
        {
            let mut clock = EventClock::default();
            for (time, row) in times.iter_mut().zip(slots.rows(field)) {
                *time = clock.encode(to_u32(row), page.durations[row], *time);
            }
        }
        let count = |(field, column): (u32, &FieldColumnBuffer)| {
            let may_be_constant = constant.is_none_or(|fields| is_constant(fields, field));
            // Counting IDs would take longer than counting all other values.
            if constant.is_some() && column.is_unique() && !dictionary.has_field(field) {
                return DistinctValues::default();
            }
            DistinctValues::count(&page, &slots, field, column, may_be_constant, dictionary)
        };
        let values = (0..).zip(&page.columns).map(count).collect();
        let counted = CountedPage { page, slots, values };
        if constant.is_some() {
            let shared = self.encode(&counted, dictionary);
            *open = counted.page;
            out.push(&self.streams)?;
            return Ok(shared);
        }
        self.sample.push(counted);
        if self.sample.iter().map(|counted| counted.page.raw_length).sum::<usize>() < SAMPLE_BYTES {
            return Ok(Vec::new());
        }
        let pages = self.encode_sample(shapes, dictionary);
        // zstd would take a dictionary that begins with its magic number for one of its own.
        let dictionary = |stream: fn(&PageStreams) -> &[u8], length| {
            let sample = pages.iter().flat_map(&stream).take(length);
            Vec::from_iter([&0].into_iter().chain(sample).copied())
        };
        self.common = [
            dictionary(|streams| &streams.codes, COMMON_CODES_BYTES),
            dictionary(|streams| &streams.text, COMMON_TEXT_BYTES),
        ];
        out.set_dictionaries(&self.common)?;
        pages.iter().try_for_each(|page| out.push(page))?;
        Ok(Vec::new())
    }

    fn encode_sample(
        &mut self,
        shapes: &SpanShapes,
        dictionary: &mut ValueDictionaryWriter,
    ) -> Vec<PageStreams> {
        let sample = std::mem::take(&mut self.sample);
        self.constant_fields = Some(choose_constant_fields(&sample, shapes, dictionary));
        let encode = |counted| {
            self.encode(&counted, dictionary);
            std::mem::take(&mut self.streams)
        };
        sample.into_iter().map(encode).collect()
    }

    /// Writes a page to `self.streams`.
    fn encode(
        &mut self,
        counted: &CountedPage,
        dictionary: &mut ValueDictionaryWriter,
    ) -> SharedOrdinals {
        let CountedPage { page, slots: layout, values } = counted;
        let (mut slots, mut shared) = (vec![OPEN; layout.len()], Vec::with_capacity(values.len()));
        let constant = self.constant_fields.as_deref().unwrap_or_default();
        for (field, values) in (0..).zip(values) {
            let is_constant = is_constant(constant, field);
            let ordinals = values.share(page, field, is_constant, dictionary);
            if is_constant {
                for (slot, number) in layout.of_field(field).iter().zip(values.numbers(page, field))
                {
                    slots[*slot as usize] =
                        shared_ordinal(&ordinals, *number).map_or(OPEN, |at| at + 1);
                }
            }
            shared.push(ordinals);
        }
        let first_row = self.row_types.len();
        for (at, row) in page.rows.iter().enumerate() {
            let slots = &mut slots[layout.of_row(at)];
            let (shape, scope, kind_and_status) = (row.shape, row.scope, row.kind_and_status);
            let ordinal = loop {
                match self.types.intern(SpanType { shape, scope, kind_and_status, slots }) {
                    Some(ordinal) => break ordinal,
                    None => slots.fill(OPEN),
                }
            };
            self.row_types.push(ordinal);
        }
        let out = &mut self.streams;
        out.clear();
        put_varint(&mut out.codes, page.parts.len() as u64);
        out.plain.extend(page.parts.iter().flat_map(|part| part.id.0));
        write_varying_ints(
            &Vec::from_iter(page.parts.iter().map(|it| it.start.cast_signed())),
            out,
        );
        page.parts.iter().for_each(|part| put_varint(&mut out.codes, part.rows.len() as u64));
        self.row_types[first_row..].iter().for_each(|it| put_varint(&mut out.codes, (*it).into()));
        for ((field, column), shared) in (0..).zip(&page.columns).zip(&shared) {
            if column.len() == 0 {
                continue;
            }
            let is_open = layout.of_field(field).iter().map(|slot| slots[*slot as usize] == OPEN);
            match column {
                FieldColumnBuffer::Empty => {}
                FieldColumnBuffer::Ints(values) => write_varying_ints(&keep(values, is_open), out),
                FieldColumnBuffer::Bytes(column) => {
                    let numbers = keep(&column.numbers, is_open);
                    write_open_strings(&numbers, (column, &page.bytes), shared, out);
                }
            }
        }
        shared
    }

    /// Writes the pages that are still held back. Returns the value dictionary with the types and the zstd
    /// dictionaries, and the type of each row.
    pub(super) fn finish(
        mut self,
        shapes: &SpanShapes,
        mut dictionary: ValueDictionaryWriter,
        out: &mut PackedPages,
    ) -> Result<(Vec<u8>, Vec<u32>), BlockError> {
        self.encode_sample(shapes, &mut dictionary).iter().try_for_each(|page| out.push(page))?;
        let mut section = dictionary.finish();
        self.types.types().write(&mut section);
        self.common.iter().for_each(|dictionary| put_bytes(&mut section, dictionary));
        Ok((ValueDictionary::pack(&section)?, self.row_types))
    }
}

/// Fields that the sample did not have stay open.
fn is_constant(fields: &[bool], field: u32) -> bool {
    fields.get(field as usize) == Some(&true)
}

fn keep<T: Copy>(values: &[T], is_kept: impl Iterator<Item = bool>) -> Vec<T> {
    values.iter().zip(is_kept).filter_map(|(value, is_kept)| is_kept.then_some(*value)).collect()
}

/// The ordinal in the value dictionary of a value that has `number` in its column. `shared` has those of the
/// distinct values, unless they were not counted.
#[inline]
fn shared_ordinal(shared: &[Option<u32>], number: u32) -> Option<u32> {
    number.checked_sub(SHARED).or_else(|| *shared.get(number as usize)?)
}

/// Writes some `numbers` of a column, whose values are in the page's buffer.
fn write_open_strings(
    numbers: &[u32],
    (column, bytes): (&StringColumnBuffer, &[u8]),
    shared: &[Option<u32>],
    out: &mut PageStreams,
) {
    if numbers.is_empty() {
        return;
    }
    let (mut own, mut positions) = (Vec::new(), vec![None; column.distinct.len()]);
    let (mut codes, mut before, mut new) = (Vec::with_capacity(numbers.len()), None, 0u32);
    for &number in numbers {
        let number = shared_ordinal(shared, number).map_or(number, |ordinal| SHARED | ordinal);
        let code = match positions.get_mut(number as usize) {
            _ if before == Some(number) => ValueCode::Same,
            None => ValueCode::Shared(number - SHARED),
            Some(Some(position)) => ValueCode::Earlier(new - 1 - *position),
            Some(position) => {
                (*position, new) = (Some(new), new + 1);
                own.push(column.value(bytes, number));
                ValueCode::New
            }
        };
        code.put(&mut codes);
        before = Some(number);
    }
    put_varint(&mut out.codes, own.len() as u64);
    write_own_strings(&own, out);
    if own.len() < numbers.len() {
        out.codes.append(&mut codes);
    }
}
