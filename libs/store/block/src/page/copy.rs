//! Copies traces from an input page to an output page, column by column, and indexes their values.
//! Spans are neither assembled nor shredded, and the term of a value that recurs is looked up once.
//!
//! The output is byte-identical to writing the decoded spans. So everything that depends on a
//! span's encoding (its size, raw fields) is computed here.

mod plan;
mod source;

use std::ops::Range;
use std::sync::Arc;

use clew_model::otlp::SpanView;
use clew_model::otlp::view::status;
use clew_model::wire::{WireError, bytes_field_len};

use self::plan::{NONE, RowCopyPlan};
use self::source::{CopiedValue, KnownTerm, RowValue};
use super::assemble::AttributeSelection;
use super::decode::PageCursor;
use super::field_column::ValueMemo;
use super::fields::{PageTraceRows, missing_value_error};
use super::shapes::{ColumnType, FieldEncoding, SpanShapes};
use super::write::{PageTrace, PagesWriter};
use super::{BlockRecords, SpanPage};
use crate::columns::{ColumnRow, ParentLocation, UnpackedRows};
use crate::encoding::codec::to_u32;
use crate::error::BlockError;
use crate::term::extract::{
    KeyPredictor, StandaloneFieldTerm, TermExtractor, index_columns, index_span,
};
use crate::term::store::TermStore;
use crate::term::{TermBytes, code, intrinsic, text_term};

/// Copies traces from one input block to the output. Reused for all pages of the input.
#[derive(Debug, Default)]
pub(crate) struct RowCopier {
    /// Indexed by input shape.
    plans: Vec<Option<RowCopyPlan>>,
    page: Option<Arc<SpanPage>>,
    cursor: PageCursor,
    columns: UnpackedRows,
    /// Indexed by input field.
    terms: Vec<ValueMemo<KnownTerm>>,
    /// The start of the current trace.
    start: u64,
    /// Its first row in the input block.
    first_row: u32,
    /// Its rows.
    rows: Vec<CopiedRow>,
    /// Their values, field by field.
    values: Vec<RowValue>,
    /// The bytes of the rows that had to be assembled.
    assembled: Vec<u8>,
    /// A buffer for a value that is not stored contiguously.
    value: Vec<u8>,
}

/// A row that is being copied.
#[derive(Debug)]
pub(crate) struct CopiedRow {
    /// The resource ordinal is that of the input block until the writer remaps it.
    pub(crate) columns: ColumnRow,
    /// Remapped like the resource ordinal.
    pub(crate) scope: u32,
    /// Whether it has no parent.
    pub(crate) is_root: bool,
    shape: u32,
    /// Where its values begin.
    values: usize,
    /// The range of its bytes, if it had to be assembled.
    assembled: Range<usize>,
}

impl RowCopier {
    /// Reads one trace of a page into [`RowCopier::rows`], and returns the size of its spans as
    /// OTLP. Traces are read in ascending order.
    pub(crate) fn read(
        &mut self,
        page: &Arc<SpanPage>,
        part: usize,
        records: &BlockRecords,
    ) -> Result<usize, BlockError> {
        let shapes = &records.shapes;
        let part = page.part(part).ok_or_else(missing_value_error)?;
        (self.start, self.first_row) = (part.start, part.rows.start);
        self.switch_page(page, shapes);
        let rows = page.part_rows(part);
        page.seek(&mut self.cursor, rows.start, shapes);
        self.rows.clear();
        self.values.clear();
        self.assembled.clear();
        let mut size = 0usize;
        for at in rows.clone() {
            let stored = page.fields.rows.all().get(at).ok_or_else(missing_value_error)?;
            let (shape, scope) = (stored.shape, stored.scope);
            let plan = self.plan(shape, shapes)?;
            let (mut is_plain, mut is_root) = (plan.is_plain, plan.is_root);
            let has_parent = plan.has_parent;
            let values = self.values.len();
            let length = self.read_row(page, shape, &mut is_plain, &mut is_root)?;
            let row = part.rows.start + to_u32(at - rows.start);
            let mut assembled = 0..0;
            let columns = self.columns.row(row).ok_or_else(missing_value_error)?;
            // The rollup needs the error of a failed span.
            if !is_plain || i32::from(columns.status) == status::ERROR {
                assembled = self.assemble_span(page, part, shapes)?;
                let view = SpanView::parse(&self.assembled[assembled.clone()])?;
                is_root = view.parent().is_none();
            }
            size = size.saturating_add(length);
            if has_parent && !matches!(columns.parent, ParentLocation::Row(_)) {
                return Err(missing_value_error());
            }
            self.rows.push(CopiedRow {
                // The input may only have an estimate.
                columns: ColumnRow { size: length as u64, ..columns },
                scope,
                is_root,
                shape,
                values,
                assembled,
            });
        }
        Ok(size)
    }

    /// Returns the copy plan of a shape, and builds it on first use.
    fn plan(&mut self, shape: u32, shapes: &SpanShapes) -> Result<&RowCopyPlan, BlockError> {
        let at = shape as usize;
        if self.plans.len() <= at {
            self.plans.resize_with(at + 1, || None);
        }
        let plan = &mut self.plans[at];
        if plan.is_none() {
            *plan = RowCopyPlan::new(shapes.shape(shape).ok_or_else(missing_value_error)?, shapes);
        }
        plan.as_ref().ok_or_else(missing_value_error)
    }

    /// Registers the shapes of the current rows in the output block. Returns `None` if it is full.
    pub(crate) fn register_shapes(
        &mut self,
        records: &BlockRecords,
        pages: &mut PagesWriter,
        terms: &mut TermStore,
    ) -> Option<()> {
        for row in &self.rows {
            let plan = self.plans.get_mut(row.shape as usize)?.as_mut()?;
            if plan.shape == NONE {
                plan.register_shape(&records.shapes, pages.shapes_mut(), terms)?;
            }
        }
        Some(())
    }

    /// The start time of the current trace, and its first row in the input block.
    pub(crate) const fn trace_position(&self) -> (u64, u32) {
        (self.start, self.first_row)
    }

    /// The rows that were read last.
    pub(crate) fn rows(&self) -> &[CopiedRow] {
        &self.rows
    }

    /// The rows that were read last, for remapping their ordinals to the output block.
    pub(crate) fn rows_mut(&mut self) -> &mut [CopiedRow] {
        &mut self.rows
    }

    /// The span of a row that has failed, or has an unusual encoding. Empty for other rows.
    pub(crate) fn assembled_span(&self, row: &CopiedRow) -> &[u8] {
        &self.assembled[row.assembled.clone()]
    }

    fn switch_page(&mut self, page: &Arc<SpanPage>, shapes: &SpanShapes) {
        if self.page.as_ref().is_some_and(|current| Arc::ptr_eq(current, page)) {
            return;
        }
        self.cursor = PageCursor::default();
        self.terms.iter_mut().for_each(ValueMemo::turn_page);
        self.terms.resize_with(shapes.fields().len(), ValueMemo::default);
        page.chunk.unpack(&mut self.columns);
        self.page = Some(Arc::clone(page));
    }

    /// Records the values of the row at the cursor, and returns the size of its span.
    fn read_row(
        &mut self,
        page: &SpanPage,
        shape: u32,
        is_plain: &mut bool,
        is_root: &mut bool,
    ) -> Result<usize, BlockError> {
        let plan = self.plans[shape as usize].as_ref().ok_or_else(missing_value_error)?;
        let (mut length, mut event) = (0usize, None);
        let mut values = page.row_values(&mut self.cursor)?;
        for step in &plan.steps {
            let bytes = match step.encoding.column_type() {
                ColumnType::Empty => match step.encoding {
                    FieldEncoding::Event => {
                        event = Some(length);
                        0
                    }
                    FieldEncoding::EventEnd => {
                        let start = event.take().ok_or_else(missing_value_error)?;
                        let content = length - start;
                        bytes_field_len(11, content) - content
                    }
                    _ => step.length(),
                },
                ColumnType::Bytes => {
                    let (location, string) =
                        values.read_string(step.from).ok_or_else(missing_value_error)?;
                    self.values.push(RowValue { location, number: 0 });
                    if step.encoding == FieldEncoding::Raw && *is_plain {
                        let term = StandaloneFieldTerm::read(string.bytes(&mut self.value));
                        *is_plain = term != StandaloneFieldTerm::NeedsWholeSpan;
                    }
                    step.bytes_length(string.len())
                }
                ColumnType::Ints => {
                    let (location, value) =
                        values.read_int(step.from).ok_or_else(missing_value_error)?;
                    if step.encoding == FieldEncoding::Flags && u32::try_from(value).is_err() {
                        return Err(missing_value_error());
                    }
                    *is_root |= step.encoding == FieldEncoding::ParentElsewhere && value == 0;
                    self.values.push(RowValue { location, number: value });
                    step.int_length(value)
                }
            };
            length = length.saturating_add(bytes);
        }
        if event.is_some() { Err(missing_value_error()) } else { Ok(length) }
    }

    /// Assembles the span of the row that the cursor has just passed.
    fn assemble_span(
        &mut self,
        page: &SpanPage,
        part: &PageTraceRows,
        shapes: &SpanShapes,
    ) -> Result<Range<usize>, BlockError> {
        let (rows, cursor) = (&page.fields.rows, &mut self.cursor);
        cursor.row_offset -= 1;
        for field in rows.open_fields(&rows.all()[cursor.row_offset], shapes) {
            // A forged type may have had fewer open values than it seemed to.
            cursor.next[*field as usize] = cursor.next[*field as usize].saturating_sub(1);
        }
        let start = self.assembled.len();
        page.append_span(&mut self.assembled, part, cursor, shapes, AttributeSelection::All)?;
        Ok(start..self.assembled.len())
    }

    /// The name of the span of a row that was read.
    pub(crate) fn name(&mut self, row: usize) -> Result<&str, BlockError> {
        let page = self.page.as_ref().ok_or_else(missing_value_error)?;
        let row = self.rows.get(row).ok_or_else(missing_value_error)?;
        if !row.assembled.is_empty() {
            return Ok(SpanView::parse(&self.assembled[row.assembled.clone()])?.name);
        }
        let plan = self.plans[row.shape as usize].as_ref().ok_or_else(missing_value_error)?;
        let with_values =
            plan.steps.iter().filter(|step| step.encoding.column_type() != ColumnType::Empty);
        let Some((at, step)) =
            with_values.enumerate().find(|(_, step)| step.encoding == FieldEncoding::Name)
        else {
            return Ok("");
        };
        let value = *self.values.get(row.values + at).ok_or_else(missing_value_error)?;
        let name = page.fields.string(step.from, value.location).ok_or_else(missing_value_error)?;
        std::str::from_utf8(name.bytes(&mut self.value)).map_err(|_| WireError::NotUtf8(5).into())
    }

    /// Writes the current rows to the open page and their terms to `terms`. Returns the number of
    /// the page.
    pub(crate) fn write_rows(
        &mut self,
        trace: &PageTrace,
        size: usize,
        pages: &mut PagesWriter,
        terms: &mut TermStore,
        predictor: &mut KeyPredictor,
    ) -> Result<u32, BlockError> {
        let Some(page) = self.page.clone() else { return Err(missing_value_error()) };
        let number = pages.open_trace(trace, size, self.rows.len())?;
        let mut rows = std::mem::take(&mut self.rows);
        for (row, copied) in (trace.first_row..).zip(&rows) {
            self.put_row(&page, row, copied, pages, terms, predictor)?;
            if copied.assembled.is_empty() {
                continue;
            }
            let bytes = &self.assembled[copied.assembled.clone()];
            let has_ids = |view: &SpanView<'_>| view.trace().is_some() && view.span().is_some();
            let indexed =
                index_span(terms, predictor, &mut TermExtractor::default(), bytes, row, has_ids)?;
            if indexed.is_none() {
                return Err(WireError::Truncated.into());
            }
        }
        rows.clear();
        self.rows = rows;
        Ok(number)
    }

    fn put_row(
        &mut self,
        page: &SpanPage,
        row: u32,
        copied: &CopiedRow,
        pages: &mut PagesWriter,
        terms: &mut TermStore,
        predictor: &mut KeyPredictor,
    ) -> Result<(), BlockError> {
        let plan = self.plans[copied.shape as usize].as_ref().ok_or_else(missing_value_error)?;
        let is_plain = copied.assembled.is_empty();
        pages.add_row(row, plan.shape, copied.scope, &copied.columns);
        let mut values = self.values.get(copied.values..).unwrap_or_default().iter();
        let mut event_has_name = false;
        for step in &plan.steps {
            match step.encoding.column_type() {
                ColumnType::Empty if !is_plain => {}
                ColumnType::Empty => match step.encoding {
                    FieldEncoding::Event => event_has_name = false,
                    FieldEncoding::EventEnd if !event_has_name => {
                        terms.add_scalar(intrinsic::EVENT_NAME, text_term(b""), row);
                    }
                    FieldEncoding::True | FieldEncoding::False => {
                        let truth = TermBytes::Byte(u8::from(step.encoding == FieldEncoding::True));
                        terms.add_scalar(step.key, (code::BOOL, truth), row);
                    }
                    _ => {}
                },
                column => {
                    event_has_name |= step.encoding == FieldEncoding::EventName;
                    let value = *values.next().ok_or_else(missing_value_error)?;
                    let (known, buffer) = (&mut self.terms[step.from as usize], &mut self.value);
                    let from = CopiedValue { page: &page.fields, step, value, known, buffer };
                    let indexed = is_plain.then_some((row, &mut *terms));
                    match (column, step.encoding) {
                        (ColumnType::Ints, _) => from.put_int(indexed, pages),
                        (_, FieldEncoding::Raw) => from.put_raw(indexed, predictor, pages)?,
                        _ => from.put_bytes(indexed, pages)?,
                    }
                }
            }
        }
        if is_plain {
            if !plan.has_name {
                terms.add_scalar(intrinsic::NAME, text_term(b""), row);
            }
            let ColumnRow { status, kind, .. } = copied.columns;
            index_columns(terms, (status, kind, copied.is_root), row);
        }
        Ok(())
    }
}
