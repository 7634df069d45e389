//! Numbers distinct values, so that each is hashed and copied only once.

use std::borrow::Borrow;
use std::hash::{BuildHasher, Hash};
use std::ops::Index;

use hashbrown::{DefaultHashBuilder, HashTable};

#[derive(Debug, Clone)]
pub struct Interner<T> {
    values: Vec<T>,
    /// Finds the first values. The others are added when somebody searches.
    index: HashTable<u32>,
    hasher: DefaultHashBuilder,
}

impl<T> Default for Interner<T> {
    fn default() -> Interner<T> {
        Interner { values: Vec::new(), index: HashTable::new(), hasher: Default::default() }
    }
}

impl<T: Eq + Hash> Interner<T> {
    pub(crate) fn from_distinct(values: Vec<T>) -> Interner<T> {
        Interner { values, ..Interner::default() }
    }

    /// Makes room in the index for this many values in all, because growing it hashes them again.
    pub(crate) fn reserve_total(&mut self, total: usize) {
        if total > self.index.capacity() {
            // A new index is filled in the order of the values. Growing would read them at random.
            self.index = HashTable::with_capacity(total);
        }
    }

    /// Adds a value that is known to be new.
    #[inline]
    pub(crate) fn add(&mut self, value: T) -> u32 {
        self.values.push(value);
        u32::try_from(self.values.len() - 1).unwrap_or(u32::MAX)
    }

    #[inline]
    pub(crate) fn find<Q: Eq + Hash + ?Sized>(&mut self, value: &Q) -> Option<u32>
    where
        T: Borrow<Q>,
    {
        if self.index.len() < self.values.len() {
            self.index_remaining();
        }
        let is_it = |number: &u32| self[*number].borrow() == value;
        self.index.find(self.hasher.hash_one(value), is_it).copied()
    }

    fn index_remaining(&mut self) {
        self.reserve_total(self.values.len());
        let Interner { values, index, hasher } = self;
        let hash = |number: &u32| hasher.hash_one(&values[*number as usize]);
        for number in (0..).take(values.len()).skip(index.len()) {
            index.insert_unique(hash(&number), number, hash);
        }
    }

    #[inline]
    pub fn intern(&mut self, value: T) -> u32 {
        if self.index.len() < self.values.len() {
            self.index_remaining();
        }
        let hash = self.hasher.hash_one(&value);
        match self.index.find(hash, |number| self[*number] == value) {
            Some(number) => *number,
            None => self.insert(hash, value),
        }
    }

    #[inline(never)]
    fn insert(&mut self, hash: u64, value: T) -> u32 {
        let number = self.add(value);
        if self.index.len() == self.index.capacity() {
            self.index_remaining();
            return number;
        }
        let Interner { values, index, hasher } = self;
        index.insert_unique(hash, number, |number| hasher.hash_one(&values[*number as usize]));
        number
    }

    /// All values, in the order of their numbers.
    pub fn all(&self) -> &[T] {
        &self.values
    }

    pub fn into_all(self) -> Vec<T> {
        self.values
    }
}

impl<T> Index<u32> for Interner<T> {
    type Output = T;

    fn index(&self, number: u32) -> &T {
        &self.values[number as usize]
    }
}
