//! The columns of a page round-trip. Golden blocks have those of version 2.

use clew_model::TraceId;

use super::*;
use crate::encoding::bitpacking::put_column;

#[test]
fn rows_round_trip() {
    [FormatVersion::V3, FormatVersion::V4].into_iter().for_each(assert_rows_round_trip);
}

fn assert_rows_round_trip(version: FormatVersion) {
    let rows = [
        (ParentLocation::Root, 3u32),
        (ParentLocation::Row(3), 4),
        (ParentLocation::Row(7), 5),
        (ParentLocation::Elsewhere, 6),
        (ParentLocation::Row(3), 7),
    ];
    let mut writer = ColumnsWriter::new(version, true);
    for (parent, row) in rows {
        writer.push(
            row,
            &ColumnRow {
                span_id: u64::from(row).to_be_bytes(),
                start_in_trace: u64::from(row) * 10,
                duration: u64::MAX - u64::from(row),
                resource: row,
                kind: 3,
                status: 2,
                parent,
                absent_parent: (row == 6).then_some([9; 8]),
                size: 1 << row,
            },
        );
    }
    let mut bytes = Vec::new();
    writer.finish(&mut bytes).unwrap();
    let entry = PageEntry { version, ..entry(5, &bytes) };
    let columns = ColumnChunk::parse(&Bytes::from(bytes), &entry).unwrap();
    let mut unpacked = UnpackedRows::default();
    columns.unpack(&mut unpacked);
    for (parent, row) in rows {
        assert_eq!(columns.parent(row), Some(parent));
        assert_eq!(columns.span_id(row), Some(u64::from(row).to_be_bytes()));
        assert_eq!(columns.start_in_trace(row), Some(u64::from(row) * 10));
        assert_eq!(columns.duration(row), Some(u64::MAX - u64::from(row)));
        assert_eq!(columns.size(row), Some(1 << row));
        assert_eq!(columns.resource(row), Some(row));
        assert_eq!((columns.kind(row), columns.status(row)), (Some(3), Some(2)));
        let external_parents = (row == 6).then_some([9; 8]);
        assert_eq!(columns.absent_parent(row), external_parents);
        assert_eq!(unpacked.row(row).map(|row| row.absent_parent), Some(external_parents));
    }
    assert_eq!([columns.parent(8), columns.parent(2)], [None, None]);
}

const ORPHAN: ColumnRow = ColumnRow {
    span_id: [1; 8],
    start_in_trace: 0,
    duration: 1,
    resource: 0,
    kind: 0,
    status: 0,
    parent: ParentLocation::Elsewhere,
    absent_parent: None,
    size: 0,
};

#[test]
fn columns_without_ids_of_absent_parents_are_read() {
    // `ORPHAN` as the first writers stored it: ID, start, duration, resource, kind, status, parent.
    let mut bytes = ORPHAN.span_id.to_vec();
    for value in [0, 1, 0, 0, 0, 1] {
        put_column(&mut bytes, &[value]);
    }
    let columns = ColumnChunk::parse(&Bytes::from(bytes.clone()), &entry(1, &bytes)).unwrap();
    assert_eq!(
        (columns.parent(3), columns.absent_parent(3)),
        (Some(ParentLocation::Elsewhere), None)
    );
    // A count without its rows and IDs.
    bytes.push(1);
    assert!(ColumnChunk::parse(&Bytes::from(bytes.clone()), &entry(1, &bytes)).is_err());
}

#[test]
fn a_malformed_column_is_reported_once_it_is_used() {
    let (mut writer, mut bytes) = (ColumnsWriter::new(FormatVersion::V3, false), Vec::new());
    writer.push(3, &ORPHAN);
    writer.finish(&mut bytes).unwrap();
    // The ID is followed by the raw length of the starts.
    bytes[ID_BYTES] += 1;
    let entry = PageEntry { version: FormatVersion::V3, ..entry(1, &bytes) };
    assert!(ColumnChunk::parse(&bytes.clone().into(), &entry).is_err());
    let chunk = ColumnChunk::open(&bytes.into(), &entry).unwrap();
    assert_eq!((chunk.duration(3), chunk.check().is_ok()), (Some(1), true));
    assert_eq!((chunk.start_in_trace(3), chunk.check().is_ok()), (None, false));
}

fn entry(rows: u32, bytes: &[u8]) -> PageEntry {
    PageEntry {
        first_trace: TraceId([1; 16]),
        first_row: 3,
        rows,
        first_ordinal: 0,
        bytes: 0..0,
        columns: 0..bytes.len() as u64,
        raw_length: 0,
        version: FormatVersion::V2,
        crc32c: 0,
        columns_crc32c: crc32c::crc32c(bytes),
    }
}
