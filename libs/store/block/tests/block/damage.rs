//! A damaged block causes an error, never a panic or a different result.

use bytes::Bytes;
use clew_block::{Block, BlockError, BlockFooter, SectionKind};
use clew_model::ErrorKind;
use clew_model::trace::Trace;
use clew_traceql::plan::{AttributeScope, FieldCondition, Intrinsic, ScopedField, ValuePredicate};
use proptest::prelude::*;

use crate::golden::small_batches;
use crate::round_trip::{OPTIONS, build_table, flush, open, slice, tag_values};
use crate::spans::traces_data;

fn block() -> Bytes {
    flush(&build_table(&[traces_data(&small_batches())]), &OPTIONS)
}

/// Everything a reader can get out of a block.
fn read_all(bytes: &Bytes) -> Result<(Vec<Trace>, String), BlockError> {
    let opened = open(bytes)?;
    let mut traces = Vec::new();
    for entry in opened.search.traces().entries() {
        traces.extend(opened.trace(&entry.id())?);
    }
    let mut results =
        format!("{:?} {:?}", opened.block.split_ids(), opened.search.tag_names(None)?);
    for field in [
        ScopedField::Attribute(AttributeScope::Span, "http.status_code".into()),
        ScopedField::Attribute(AttributeScope::Resource, "service.name".into()),
        ScopedField::Intrinsic(Intrinsic::Name),
    ] {
        let condition = FieldCondition { field: field.clone(), test: ValuePredicate::Exists };
        results += &format!("{:?}", opened.search.lookup(&condition)?);
        results += &format!("{:?}", tag_values(&opened.search, &field)?.0);
    }
    for row in 0..opened.search.row_count() {
        results += &format!("{:?}", opened.search.row_start_end(row));
        results += &format!("{:?}", opened.search.columns().parent(row));
    }
    Ok((traces, results))
}

/// Verifies every section, also those that [`read_all`] does not need.
fn verify_sections(bytes: &Bytes) -> Result<(), BlockError> {
    let block = Block::open(bytes)?;
    for kind in SectionKind::ALL {
        // These have a checksum for each page instead.
        if matches!(kind, SectionKind::Pages | SectionKind::Columns) {
            continue;
        }
        if let Ok(range) = block.footer().section_range(kind) {
            block.verify_section(kind, &slice(bytes, &range))?;
        }
    }
    Ok(())
}

#[test]
fn every_flipped_byte_is_noticed() {
    let intact = block();
    let expected = read_all(&intact).unwrap();
    assert!(!expected.0.is_empty());
    verify_sections(&intact).unwrap();
    for at in 0..intact.len() {
        for flip in [0x01, 0x80, 0xff] {
            let mut damaged = intact.to_vec();
            damaged[at] ^= flip;
            let damaged = Bytes::from(damaged);
            let noticed = read_all(&damaged).and_then(|read| {
                assert_eq!(read, expected, "byte {at}");
                verify_sections(&damaged)
            });
            let Err(error) = noticed else { panic!("byte {at} ^ {flip:#x} is not noticed") };
            assert!(matches!(error.kind(), ErrorKind::Corrupt | ErrorKind::Internal), "{error}");
        }
    }
}

#[test]
fn every_truncation_is_noticed() {
    let intact = block();
    for length in 0..intact.len() {
        assert!(read_all(&intact.slice(..length)).is_err(), "{length}");
    }
}

proptest! {
    #[test]
    fn any_bytes_are_refused(bytes: Vec<u8>) {
        prop_assert!(BlockFooter::parse(&bytes).is_err());
        prop_assert!(Block::open(&Bytes::from(bytes)).is_err());
    }

    /// Forged content with a valid checksum, which random damage does not produce.
    #[test]
    fn forged_footers_are_refused_or_read(
        at in 0usize..400, value: u8, cut in 0usize..40,
    ) {
        let intact = block();
        let mut bytes = intact.to_vec();
        let footer = BlockFooter::parse(&intact).unwrap();
        let start = usize::try_from(footer.footer_start).unwrap();
        let trailer = bytes.len() - clew_block::TRAILER_BYTES;
        let at = start + at % (trailer - start);
        bytes[at] = value;
        bytes.drain(trailer - cut.min(trailer - start)..trailer);
        let trailer = bytes.len() - clew_block::TRAILER_BYTES;
        let length = u32::try_from(trailer - start).unwrap();
        bytes[trailer..trailer + 4].copy_from_slice(&length.to_le_bytes());
        let tail: [u8; 4] = bytes[trailer + 12..trailer + 16].try_into().unwrap();
        let crc = crc32c::crc32c_append(crc32c::crc32c(&bytes[start..trailer + 8]), &tail);
        bytes[trailer + 8..trailer + 12].copy_from_slice(&crc.to_le_bytes());
        let bytes = Bytes::from(bytes);
        if let Ok(block) = Block::open(&bytes) {
            let _ = block.search_ranges();
        }
    }
}
