//! Chooses the fields whose common values go into types: those that add few types to the ones that the
//! shapes, the names and the fields before them have made. A route does; a user ID does not.

use hashbrown::{HashMap, HashSet};

use super::typed::CountedPage;
use crate::encoding::codec::to_u32;
use crate::page::shapes::{FieldEncoding, SpanShapes};
use crate::page::value_dictionary::ValueDictionaryWriter;

/// A field may add a type for this many of its values.
const VALUES_PER_NEW_TYPE: usize = 10;

/// Whether the common values of each field go into types.
pub(super) fn choose_constant_fields(
    sample: &[CountedPage],
    shapes: &SpanShapes,
    dictionary: &ValueDictionaryWriter,
) -> Vec<bool> {
    let mut classes = RowClasses::new(sample, dictionary);
    let mut constant = vec![false; shapes.fields().len()];
    let (names, others): (Vec<_>, Vec<_>) =
        (0..).zip(shapes.fields()).partition(|(_, field)| field.encoding == FieldEncoding::Name);
    for (field, _) in names {
        let split = classes.split(field);
        classes.apply(&split);
        // A rare name stays open, so its row says nothing about what an operation repeats.
        split.rows.iter().filter(|row| !row.is_common).for_each(|row| classes.rows[row.at] = None);
        constant[field as usize] = true;
    }
    for (field, _) in others {
        let split = classes.split(field);
        if split.pays() {
            classes.apply(&split);
            constant[field as usize] = true;
        }
    }
    constant
}

/// The rows of a sample, divided as types would divide them.
struct RowClasses<'a> {
    sample: &'a [CountedPage],
    dictionary: &'a ValueDictionaryWriter,
    /// The class of each row, unless it is ignored.
    rows: Vec<Option<u32>>,
    /// No class has this number or a higher one.
    next: u32,
}

/// What would become of the classes if one more field were constant.
#[derive(Default)]
struct ClassSplit {
    rows: Vec<SplitRow>,
    /// The number of common values.
    values: usize,
    next: u32,
}

/// A row that has the field.
struct SplitRow {
    at: usize,
    from: u32,
    to: u32,
    is_common: bool,
}

impl<'a> RowClasses<'a> {
    fn new(sample: &'a [CountedPage], dictionary: &'a ValueDictionaryWriter) -> RowClasses<'a> {
        let mut classes = HashMap::new();
        let rows = sample.iter().flat_map(|counted| &counted.page.rows).map(|row| {
            let next = to_u32(classes.len());
            Some(*classes.entry(*row).or_insert(next))
        });
        RowClasses { sample, dictionary, rows: rows.collect(), next: to_u32(classes.len()) }
    }

    fn split(&self, field: u32) -> ClassSplit {
        let (mut split, mut classes, mut first_row) = (ClassSplit::default(), HashMap::new(), 0);
        for CountedPage { page, slots, values } in self.sample {
            let values = values.get(field as usize);
            let hashes = values.into_iter().flat_map(|values| &values.hashes);
            let common =
                Vec::from_iter(hashes.map(|it| self.dictionary.is_common(*it).then_some(*it)));
            let numbers = values.map_or(&[][..], |values| values.numbers(page, field));
            for (at, number) in slots.rows(field).map(|row| first_row + row).zip(numbers) {
                let (Some(from), value) = (self.rows[at], common[*number as usize]) else {
                    continue;
                };
                // A row has the fields of events several times.
                let so_far = split.rows.pop_if(|row| row.at == at).map_or(from, |row| row.to);
                let next = self.next + to_u32(classes.len());
                let to = *classes.entry((so_far, value)).or_insert(next);
                split.rows.push(SplitRow { at, from, to, is_common: value.is_some() });
                split.values += usize::from(value.is_some());
            }
            first_row += page.rows.len();
        }
        ClassSplit { next: self.next + to_u32(classes.len()), ..split }
    }

    fn apply(&mut self, split: &ClassSplit) {
        split.rows.iter().for_each(|row| self.rows[row.at] = Some(row.to));
        self.next = split.next;
    }
}

impl ClassSplit {
    fn pays(&self) -> bool {
        let count = |class: fn(&SplitRow) -> u32| {
            HashSet::<u32>::from_iter(self.rows.iter().map(class)).len()
        };
        let (before, after) = (count(|row| row.from), count(|row| row.to));
        (after - before) * VALUES_PER_NEW_TYPE < self.values
    }
}
