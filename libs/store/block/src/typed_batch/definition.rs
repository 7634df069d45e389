//! Definitions, as a sender keeps and writes them.
//!
//! Stored form, in `codes`: its number less that of the one before, its [kind](DefinitionKind),
//! the number of its references, each of them, and the length of its content, which is in `text`. A
//! definition comes after those that it refers to.

use std::ops::Range;

use clew_model::wire::put_varint;

use crate::encoding::codec::to_u32;
use crate::page::PageStreams;

/// No definition has this number. In a type, it stands for a value that is left open.
pub(super) const OPEN: u32 = 0;

/// The discriminants are part of the format of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum DefinitionKind {
    /// Its content is a value. A number has 8 bytes, and fits into 32 bits.
    Constant = 0,
    /// Its content is the encoding of a field, 1 if that is in an event or else 0, and its name.
    Field = 1,
    /// It refers to its fields.
    Shape = 2,
    /// It refers to its shape, and for each field with a value to a constant or to [`OPEN`]. Its content is
    /// four varints: the kind, the status code, 1 if it has a parent or else 0, and a size.
    Type = 3,
    /// A resource or a scope. Its references are constants: the schema URL, then each protobuf field.
    Envelope = 4,
}

impl DefinitionKind {
    pub(super) fn from_code(code: u8) -> Option<DefinitionKind> {
        use DefinitionKind::{Constant, Envelope, Field, Shape, Type};
        [Constant, Field, Shape, Type, Envelope].get(usize::from(code)).copied()
    }
}

#[derive(Debug)]
struct Definition {
    kind: DefinitionKind,
    references: Range<u32>,
    content: Range<u32>,
}

/// The definitions of one sender, by their numbers. They never change.
#[derive(Debug)]
pub(super) struct Definitions {
    all: Vec<Definition>,
    references: Vec<u32>,
    contents: Vec<u8>,
}

impl Default for Definitions {
    fn default() -> Definitions {
        let open = Definition { kind: DefinitionKind::Constant, references: 0..0, content: 0..0 };
        Definitions { all: vec![open], references: Vec::new(), contents: Vec::new() }
    }
}

fn append<T: Copy>(all: &mut Vec<T>, more: &[T]) -> Range<u32> {
    let start = to_u32(all.len());
    all.extend_from_slice(more);
    start..to_u32(all.len())
}

impl Definitions {
    /// Returns the number of the new definition.
    pub(super) fn add(&mut self, kind: DefinitionKind, references: &[u32], content: &[u8]) -> u32 {
        let references = append(&mut self.references, references);
        let content = append(&mut self.contents, content);
        self.all.push(Definition { kind, references, content });
        to_u32(self.all.len() - 1)
    }

    #[inline]
    pub(super) fn references(&self, number: u32) -> &[u32] {
        let Range { start, end } = self.all[number as usize].references;
        &self.references[start as usize..end as usize]
    }

    #[inline]
    pub(super) fn content(&self, number: u32) -> &[u8] {
        let Range { start, end } = self.all[number as usize].content;
        &self.contents[start as usize..end as usize]
    }

    /// Writes definitions, which must be in ascending order.
    pub(super) fn write(&self, numbers: &[u32], out: &mut PageStreams) {
        put_varint(&mut out.codes, numbers.len() as u64);
        let mut before = OPEN;
        for &number in numbers {
            let distance = number - std::mem::replace(&mut before, number);
            let (references, content) = (self.references(number), self.content(number));
            put_varint(&mut out.codes, distance.into());
            out.codes.push(self.all[number as usize].kind as u8);
            put_varint(&mut out.codes, references.len() as u64);
            references.iter().for_each(|other| put_varint(&mut out.codes, (*other).into()));
            put_varint(&mut out.codes, content.len() as u64);
            out.text.extend_from_slice(content);
        }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        size_of_val(&*self.all) + size_of_val(&*self.references) + self.contents.len()
    }
}

/// The numbers of some definitions of one table, such as those that a receiver has.
#[derive(Debug, Default, Clone)]
pub struct DefinitionSet(Vec<u64>);

impl DefinitionSet {
    #[inline]
    pub(super) fn contains(&self, number: u32) -> bool {
        self.0.get(number as usize / 64).is_some_and(|word| word >> (number % 64) & 1 == 1)
    }

    pub fn insert(&mut self, number: u32) {
        let at = number as usize / 64;
        if self.0.len() <= at {
            self.0.resize(at + 1, 0);
        }
        self.0[at] |= 1 << (number % 64);
    }

    pub fn memory_bytes(&self) -> usize {
        size_of_val(&*self.0)
    }
}
