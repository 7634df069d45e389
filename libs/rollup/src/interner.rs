//! Numbers distinct things, so that each is hashed and copied only once.

use std::borrow::Borrow;
use std::hash::{BuildHasher, Hash};
use std::ops::Index;

use hashbrown::{DefaultHashBuilder, HashTable};

#[derive(Debug, Clone)]
pub struct Interner<T> {
    things: Vec<T>,
    /// Finds the first things. The others are added when somebody searches.
    index: HashTable<u32>,
    hasher: DefaultHashBuilder,
}

impl<T> Default for Interner<T> {
    fn default() -> Interner<T> {
        Interner { things: Vec::new(), index: HashTable::new(), hasher: Default::default() }
    }
}

impl<T: Eq + Hash> Interner<T> {
    pub(crate) fn from_distinct(things: Vec<T>) -> Interner<T> {
        Interner { things, ..Interner::default() }
    }

    /// Adds a thing that is known to be new.
    #[inline]
    pub(crate) fn add(&mut self, thing: T) -> u32 {
        self.things.push(thing);
        u32::try_from(self.things.len() - 1).unwrap_or(u32::MAX)
    }

    #[inline]
    pub(crate) fn find<Q: Eq + Hash + ?Sized>(&mut self, thing: &Q) -> Option<u32>
    where
        T: Borrow<Q>,
    {
        if self.index.len() < self.things.len() {
            self.index_remaining();
        }
        let is_it = |number: &u32| self[*number].borrow() == thing;
        self.index.find(self.hasher.hash_one(thing), is_it).copied()
    }

    fn index_remaining(&mut self) {
        let Interner { things, index, hasher } = self;
        let hash = |number: &u32| hasher.hash_one(&things[*number as usize]);
        index.reserve(things.len() - index.len(), hash);
        for number in (0..).take(things.len()).skip(index.len()) {
            index.insert_unique(hash(&number), number, hash);
        }
    }

    #[inline]
    pub fn intern(&mut self, thing: T) -> u32 {
        if self.index.len() < self.things.len() {
            self.index_remaining();
        }
        let hash = self.hasher.hash_one(&thing);
        match self.index.find(hash, |number| self[*number] == thing) {
            Some(number) => *number,
            None => self.insert(hash, thing),
        }
    }

    #[inline(never)]
    fn insert(&mut self, hash: u64, thing: T) -> u32 {
        let number = self.add(thing);
        let Interner { things, index, hasher } = self;
        index.insert_unique(hash, number, |number| hasher.hash_one(&things[*number as usize]));
        number
    }

    /// All things, in the order of their numbers.
    pub fn all(&self) -> &[T] {
        &self.things
    }

    pub fn into_all(self) -> Vec<T> {
        self.things
    }
}

impl<T> Index<u32> for Interner<T> {
    type Output = T;

    fn index(&self, number: u32) -> &T {
        &self.things[number as usize]
    }
}
