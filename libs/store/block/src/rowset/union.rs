//! Unites the rows of many terms. In a [`RowSet`], each further term would move the rows that are
//! already there, and one list of all rows would have to be sorted.

use super::bitmap::RowBitmap;
use super::row_set::{RowSet, ValueRows};

/// Takes rows in any order, and has a bit for each row of a source.
pub(crate) struct RowUnion(Vec<u64>);

impl RowUnion {
    /// For a source with this many rows.
    pub(crate) fn new(rows: u32) -> RowUnion {
        RowUnion(vec![0; rows.div_ceil(64) as usize])
    }

    pub(crate) fn add(&mut self, rows: ValueRows<'_>) {
        match rows {
            ValueRows::Bits(bits) => {
                self.0.iter_mut().zip(bits.words()).for_each(|(word, more)| *word |= more);
            }
            rows => rows.for_each(|row| self.insert(row)),
        }
    }

    #[inline]
    pub(crate) fn insert(&mut self, row: u32) {
        if let Some(word) = self.0.get_mut(row as usize / 64) {
            *word |= 1 << (row % 64);
        }
    }

    pub(crate) fn into_set(self) -> RowSet {
        let mut set = RowSet::new();
        set.extend_bits(&RowBitmap::new(self.0));
        set
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn rows_of_every_form_are_united(
            terms in vec((0u32..140_000, 1u32..70_000, prop_oneof![1usize..4, 14usize..900]), 0..6),
        ) {
            let (mut union, mut expected) = (RowUnion::new(210_000), BTreeSet::new());
            for (at, (first, more, step)) in terms.into_iter().enumerate() {
                let list = Vec::from_iter((first..first + more).step_by(step));
                let set = RowSet::from_ascending(&list);
                let bits = RowBitmap::from(&set);
                let forms = [ValueRows::Bits(&bits), ValueRows::List(&list), ValueRows::Set(&set)];
                union.add(forms[at % forms.len()]);
                expected.extend(list);
            }
            prop_assert_eq!(union.into_set().to_vec(), Vec::from_iter(expected));
        }
    }
}
