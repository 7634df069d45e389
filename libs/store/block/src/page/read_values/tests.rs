//! Columns of values round-trip in every form.

use proptest::prelude::*;

use super::super::value_dictionary::{ValueDictionary, ValueDictionaryWriter};
use super::super::values::{PageStreams, StringColumnWriter, write_ints};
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

fn column(values: &[Vec<u8>]) -> (StringColumnWriter, Vec<u8>) {
    let (mut column, mut bytes) = (StringColumnWriter::default(), Vec::new());
    let mut known: Vec<&Vec<u8>> = Vec::new();
    for value in values {
        let number = known.iter().position(|other| *other == value).unwrap_or_else(|| {
            column.distinct.push((to_u32(bytes.len()), to_u32(value.len())));
            bytes.extend_from_slice(value);
            known.push(value);
            known.len() - 1
        });
        column.numbers.push(to_u32(number));
    }
    (column, bytes)
}

fn check_strings(values: &[Vec<u8>]) {
    for shared in [0, values.len() / 2, values.len()] {
        let mut dictionary = ValueDictionaryWriter::default();
        for value in values[..shared].iter().cycle().take(3 * shared) {
            dictionary.record(0, value);
        }
        check_strings_with(values, dictionary);
    }
}

fn check_strings_with(values: &[Vec<u8>], mut dictionary: ValueDictionaryWriter) {
    let (column, bytes) = column(values);
    let mut streams = PageStreams::default();
    column.write(&bytes, |value| dictionary.record(0, value), &mut streams);
    let dictionary =
        ValueDictionary::read(&mut SectionReader::new("test", &dictionary.finish())).unwrap();
    let stored = StoredStreams::new(streams);
    let mut from = stored.readers();
    let read = StringColumnReader::read(&mut from, values.len(), dictionary.field(0)).unwrap();
    let (mut buffer, mut cursor) = (Vec::new(), read.cursor());
    for (at, value) in values.iter().enumerate() {
        assert_eq!(cursor.get(at), Some(value.as_slice()));
        buffer.clear();
        assert!(read.append(at, &mut buffer));
        assert_eq!((read.length(at), &buffer), (Some(value.len()), value));
        assert!(read.positions(value).contains(&to_u32(at)));
    }
    assert_eq!(read.length(values.len()), None);
    assert!(!read.append(values.len(), &mut buffer));
    assert_eq!([from.codes, from.text, from.plain].map(|r| r.remaining()), [0, 0, 0]);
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
        write_ints(&values, &mut streams);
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
            for at in 0..count {
                prop_assert_eq!(read.length(at).is_some(), read.append(at, &mut out));
            }
            read.positions(b"a");
        }
        if let Ok(read) = IntColumnReader::read(&mut stored.readers(), count) {
            let _ = (0..count).filter_map(|at| read.get(at)).count();
        }
    }
}
