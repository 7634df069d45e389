//! Remembers the number that the value of a term has in the columns of a page. So a value is hashed
//! once in each page and, once the value dictionary has it, not at all.

use super::open_page::SHARED;
use crate::term::store::TermOrdinal;

const UNKNOWN: u32 = u32::MAX;

#[derive(Debug, Default)]
pub(super) struct TermNumbers {
    /// By the ordinal of the term.
    numbers: Vec<u32>,
    /// The terms whose numbers only hold for the open page, each with its field.
    of_page: Vec<(TermOrdinal, u32)>,
}

impl TermNumbers {
    #[inline]
    pub(super) fn get(&self, term: TermOrdinal) -> Option<u32> {
        self.numbers.get(term as usize).copied().filter(|number| *number != UNKNOWN)
    }

    /// Records the number of a term among the distinct values of a field in the open page.
    #[inline]
    pub(super) fn set(&mut self, term: TermOrdinal, field: u32, number: u32) {
        let at = term as usize;
        if self.numbers.len() <= at {
            self.numbers.resize(at + at / 4 + 1, UNKNOWN);
        }
        self.numbers[at] = number;
        self.of_page.push((term, field));
    }

    /// `shared` has, by field and number, the ordinals of the page's values in the value dictionary, as far
    /// as they are known.
    pub(super) fn end_page(&mut self, shared: &[Vec<Option<u32>>]) {
        for (term, field) in self.of_page.drain(..) {
            let number = &mut self.numbers[term as usize];
            let ordinal = shared.get(field as usize).and_then(|all| *all.get(*number as usize)?);
            *number = ordinal.map_or(UNKNOWN, |ordinal| SHARED | ordinal);
        }
    }
}
