//! What rollups need of the rare texts of a key, such as the hosts of URLs. The texts themselves
//! are not in the store.

use clew_model::otlp::AnyValueView;
use clew_model::semconv::PeerAttribute;
use hashbrown::HashMap;

#[derive(Debug)]
pub(crate) struct RarePeerTexts {
    attribute: PeerAttribute,
    /// Positions in `entries`.
    positions: HashMap<Box<str>, usize>,
    /// Each [text](PeerAttribute::text) with its ascending rows, in order of appearance.
    entries: Vec<(Box<str>, Vec<u32>)>,
}

impl RarePeerTexts {
    pub(super) fn new(attribute: PeerAttribute) -> RarePeerTexts {
        RarePeerTexts { attribute, positions: HashMap::new(), entries: Vec::new() }
    }

    /// Returns about how much more memory that takes.
    #[inline(never)]
    pub(super) fn add(&mut self, value: &[u8], row: u32) -> usize {
        let value = std::str::from_utf8(value).map(AnyValueView::String);
        let Some(text) = value.ok().and_then(|value| self.attribute.text(value)) else { return 0 };
        if let Some(at) = self.positions.get(&*text) {
            self.entries[*at].1.push(row);
            return 6;
        }
        self.positions.insert(Box::from(&*text), self.entries.len());
        self.entries.push((Box::from(&*text), vec![row]));
        2 * text.len() + 128
    }

    /// The texts with their rows below `rows_max`.
    pub(crate) fn below(&self, rows_max: u32) -> impl Iterator<Item = (&str, &[u32])> {
        self.entries.iter().map(move |(text, rows)| {
            (&**text, &rows[..rows.partition_point(|row| *row < rows_max)])
        })
    }
}
