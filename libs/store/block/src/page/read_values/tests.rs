//! Columns of values round-trip in the forms of format 4. The tests of whole blocks have the others.

use proptest::prelude::*;

use super::super::values::{PageStreams, write_own_strings, write_varying_ints};
use super::*;

struct StoredStreams([Bytes; 3]);

impl StoredStreams {
    fn new(streams: PageStreams) -> StoredStreams {
        StoredStreams([streams.codes, streams.text, streams.plain].map(Bytes::from))
    }

    fn readers(&self) -> StreamReaders<'_> {
        let [codes, text, plain] = &self.0;
        StreamReaders::new("test", codes, text, plain)
    }
}

fn check_strings(values: &[Vec<u8>]) {
    let mut streams = PageStreams::default();
    write_own_strings(&Vec::from_iter(values.iter().map(Vec::as_slice)), &mut streams);
    let stored = StoredStreams::new(streams);
    let mut from = stored.readers();
    let read = StringColumnReader::read(&mut from, values.len(), None).unwrap();
    let (mut buffer, mut cursor) = (Vec::new(), read.cursor());
    for (at, value) in values.iter().enumerate() {
        assert_eq!(cursor.get(at), Some(value.as_slice()));
        let stored = read.get(at).unwrap();
        assert_eq!((stored.len(), stored.bytes(&mut buffer)), (value.len(), value.as_slice()));
    }
    assert!(read.get(values.len()).is_none());
    assert_eq!([from.codes, from.text, from.plain].map(|r| r.remaining()), [0, 0, 0]);
}

#[test]
fn a_zero_byte_is_no_digit() {
    check_strings(&[b"\0a".to_vec(), b"1b".to_vec(), b"2c".to_vec(), b"3d".to_vec()]);
}

proptest! {
    #[test]
    fn strings_round_trip(
        values in prop_oneof![
            proptest::collection::vec("[ab]{0,2}".prop_map(String::into_bytes), 1..300),
            proptest::collection::vec("id-[0-9a-f]{8}-[0-9a-f]{3}".prop_map(String::into_bytes), 1..40),
            proptest::collection::vec("[0-9a-g]{3}".prop_map(String::into_bytes), 1..40),
            proptest::collection::vec(proptest::collection::vec(any::<u8>(), 0..4), 1..40),
            (1u32..700).prop_map(|n| (0..n).chain(0..n).map(|n| n.to_be_bytes().to_vec()).collect()),
        ],
    ) {
        check_strings(&values);
    }

    #[test]
    fn numbers_round_trip(
        values in proptest::collection::vec(
            prop_oneof![any::<i64>(), 0i64..3, -9i64..400], 0..600),
    ) {
        let mut streams = PageStreams::default();
        write_varying_ints(&values, &mut streams);
        let stored = StoredStreams::new(streams);
        let mut from = stored.readers();
        let read = IntColumnReader::read(&mut from, values.len()).unwrap();
        let all: Vec<i64> = (0..values.len()).filter_map(|at| read.get(at)).collect();
        prop_assert_eq!((&all, read.get(values.len())), (&values, None));
        prop_assert_eq!([from.codes, from.plain].map(|r| r.remaining()), [0, 0]);
    }

    #[test]
    fn any_bytes_are_columns_or_errors(
        codes: Vec<u8>, text: Vec<u8>, plain: Vec<u8>, count in 0usize..500,
    ) {
        let stored = StoredStreams::new(PageStreams { codes, text, plain });
        if let Ok(read) = StringColumnReader::read(&mut stored.readers(), count, None) {
            let mut out = Vec::new();
            for stored in (0..count).filter_map(|at| read.get(at)) {
                prop_assert_eq!(stored.len(), stored.bytes(&mut out).len());
            }
        }
        if let Ok(read) = IntColumnReader::read(&mut stored.readers(), count) {
            let _ = (0..count).filter_map(|at| read.get(at)).count();
        }
    }
}
