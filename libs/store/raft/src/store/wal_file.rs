//! Finds the damage in a file of RocksDB's write-ahead log, which RocksDB reports without its place.
//!
//! The file consists of blocks of 32 KiB. A write is one record, or several if it crosses blocks.
//! Each has a masked CRC-32C (4 bytes), its length (2), its type (1) and its payload.

const BLOCK_BYTES: usize = 32 << 10;
const HEADER_BYTES: usize = 7;
const CRC_MASK: u32 = 0xa282_ead8;

/// The types of the records after which a write continues.
const FIRST: u8 = 2;
const MIDDLE: u8 = 3;

/// The length of the intact writes at the start of the file.
pub(super) fn intact_len(file: &[u8]) -> usize {
    let (mut at, mut intact) = (0, 0);
    while let Some((kind, length)) = file.get(at..).and_then(read_record) {
        at += length;
        if !matches!(kind, FIRST | MIDDLE) {
            intact = at;
        }
        if BLOCK_BYTES - at % BLOCK_BYTES < HEADER_BYTES {
            at = at.next_multiple_of(BLOCK_BYTES);
        }
    }
    intact
}

/// The type and the whole length of the first record, if it is intact.
fn read_record(bytes: &[u8]) -> Option<(u8, usize)> {
    let [crc @ .., low, high, kind] = *bytes.first_chunk::<HEADER_BYTES>()?;
    let length = HEADER_BYTES + usize::from(u16::from_le_bytes([low, high]));
    let actual = crc32c::crc32c(bytes.get(HEADER_BYTES - 1..length)?);
    (actual.rotate_right(15).wrapping_add(CRC_MASK) == u32::from_le_bytes(crc))
        .then_some((kind, length))
}
