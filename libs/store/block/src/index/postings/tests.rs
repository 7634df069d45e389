//! Posting lists round-trip, with and without types.

use std::collections::BTreeSet;

use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::index::IndexPartCounts;

fn empty_parts(postings: &Postings) -> LoadedIndexParts {
    LoadedIndexParts::new(IndexPartCounts { frames: postings.len(), ..Default::default() }, None)
}

/// Writes the lists, and reads them from the whole section and part by part.
fn assert_round_trip(rows: u32, types: Option<&[u32]>, lists: &[(ListOwner, Vec<u32>)]) {
    let version = if types.is_some() { FormatVersion::V4 } else { FormatVersion::V3 };
    let mut writer = PostingsWriter::new(rows, types);
    let put = |(owner, list): &(_, Vec<u32>)| writer.put(*owner, &mut list.clone()).unwrap();
    let (places, keys) = (Vec::from_iter(lists.iter().map(put)), writer.position(ListOwner::Term));
    let (section, directory) = writer.finish().unwrap();
    let section = Bytes::from(section);
    let whole = Postings::parse(&section, version).unwrap();
    let lazy = Postings::from_directory(&directory, section.len() as u64, version).unwrap();
    let (whole_parts, lazy_parts) = (empty_parts(&whole), empty_parts(&lazy));
    for ((owner, list), (count, range)) in lists.iter().zip(places).cycle().take(2 * lists.len()) {
        let shift = if matches!(owner, ListOwner::Key) { keys } else { 0 };
        let read = |postings: &Postings, parts| {
            let mut set = RowSet::new();
            let range = range.start + shift..range.end + shift;
            postings.add(&range, count, rows, &mut set, parts).unwrap();
            set.to_vec()
        };
        let expected = Vec::from_iter(BTreeSet::from_iter(list.iter().copied()));
        assert_eq!((count as usize, &read(&whole, &whole_parts)), (expected.len(), &expected));
        // The frame may be needed to find out that the types of the rows are, too.
        for _ in 0..2 {
            read(&lazy, &lazy_parts);
            for part in lazy_parts.take_missing_parts() {
                let range = lazy.part_range(part).unwrap();
                let packed =
                    &section[range.start.try_into().unwrap()..range.end.try_into().unwrap()];
                assert!(lazy.open_part(part, &packed[1..], rows).is_err());
                lazy_parts.supply(part, OpenIndexPart(lazy.open_part(part, packed, rows).unwrap()));
            }
        }
        assert_eq!(read(&lazy, &lazy_parts), expected);
    }
}

#[test]
fn dense_lists_of_large_blocks_round_trip() {
    // A roaring bitmap has a container for every 65,536 rows.
    for rows in [65_535, 65_536, 65_537, 131_072, 200_001] {
        let every =
            |step| (ListOwner::Key, (0..rows).rev().step_by(step).chain([rows - 1]).collect());
        let (lists, types) =
            ([1, 2, 16, 17].map(every), Vec::from_iter((0..rows).map(|it| it % 16)));
        assert_round_trip(rows, None, &lists);
        assert_round_trip(rows, Some(&types), &lists);
    }
}

#[test]
fn types_that_do_not_fit_into_16_bits_stay_rows() {
    let types = Vec::from_iter((0..3_000).map(|row| 65_530 + row % 10));
    let list = |kind| (ListOwner::Term, (0..3_000).filter(|row| row % 10 >= kind).collect());
    assert_round_trip(3_000, Some(&types), &Vec::from_iter((0..10).map(list)));
}

proptest! {
    /// Each list has whole types, and some other rows.
    #[test]
    fn lists_round_trip_in_any_order(
        types in vec(0u32..16, 1..3_000),
        lists in vec((any::<u16>(), vec(any::<u32>(), 1..200), any::<bool>()), 1..9),
    ) {
        let rows = to_u32(types.len());
        let list = |(whole, others, is_of_key): (u16, Vec<u32>, bool)| {
            let others = others.into_iter().map(|row| row % rows);
            let all = others.chain((0..rows).filter(|row| whole >> types[*row as usize] & 1 == 1));
            match is_of_key {
                true => (ListOwner::Key, all.collect()),
                false => (ListOwner::Term, BTreeSet::from_iter(all).into_iter().rev().collect()),
            }
        };
        let lists = Vec::from_iter(lists.into_iter().map(list));
        assert_round_trip(rows, None, &lists);
        assert_round_trip(rows, Some(&types), &lists);
    }

    #[test]
    fn any_bytes_are_a_section_or_an_error(bytes: Vec<u8>, at in 0usize..300, has_types: bool) {
        let version = if has_types { FormatVersion::V4 } else { FormatVersion::V3 };
        if let Ok(postings) = Postings::parse(&Bytes::from(bytes), version) {
            let _ = postings.add(&(at..at + 2), 1, 10, &mut RowSet::new(), &empty_parts(&postings));
        }
    }

    #[test]
    fn any_bytes_are_a_list_with_types_or_an_error(bytes in vec(0u8..12, 0..12), count in 0u32..12) {
        let (expander, length) = (TypeExpander::default(), bytes.len());
        let types = RowTypes::parse(&RowTypes::encode(&[0, 1, 1, 2, 0, 9]), 6).unwrap();
        let types = (|| Some(&types), &expander);
        let (frame, mut set) = (OpenFrame::new(bytes.into(), Some(1)), RowSet::new());
        if frame.read_list(0..length, (count, 6), types, |list| list.add_to(&mut set)).is_ok() {
            prop_assert!(set.len() == u64::from(count) && set.iter().all(|row| row < 6));
        }
    }
}
