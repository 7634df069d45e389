//! Other ways to encode a field than that of its type, for `with` in
//! [`messages!`](super::messages).

use std::collections::BTreeMap;

use clew_model::{UnixNanos, wire};

use super::scalars::Stored;
use super::{Field, Fields, Message, Result, Writer, ensure, get, put};

/// Eight bytes, like a time. For random numbers, this is shorter.
pub(crate) mod fixed {
    use super::*;

    pub(crate) fn put(out: &mut Writer, number: u32, value: &u64) {
        super::put(out, number, &UnixNanos(*value));
    }

    pub(crate) fn get(fields: Fields<'_>, number: u32) -> Result<u64> {
        Ok(super::get::<UnixNanos>(fields, number)?.0)
    }
}

/// Left out if it has its default value, as it was by the releases that did not know it.
pub(crate) mod unless_default {
    use super::*;

    pub(crate) fn put<T: Field + Default + PartialEq>(out: &mut Writer, number: u32, value: &T) {
        if *value != T::default() {
            super::put(out, number, value);
        }
    }

    pub(crate) fn get<T: Field + Default>(fields: Fields<'_>, number: u32) -> Result<T> {
        Ok(super::get::<Option<T>>(fields, number)?.unwrap_or_default())
    }
}

/// A message whose fields are part of the enclosing one, from this number on.
pub(crate) mod inline {
    use super::*;

    pub(crate) fn put<M: Message>(out: &mut Writer, _: u32, value: &M) {
        value.write(out);
    }

    pub(crate) fn get<M: Message>(fields: Fields<'_>, _: u32) -> Result<M> {
        M::read(fields)
    }
}

/// A list of numbers in one field.
pub(crate) mod packed {
    use super::*;

    pub(crate) fn put<'a, T: Stored<As = u64> + 'a>(
        out: &mut Writer,
        number: u32,
        values: impl IntoIterator<Item = &'a T>,
    ) {
        let mut bytes = Vec::new();
        values.into_iter().for_each(|value| wire::put_varint(&mut bytes, value.stored()));
        if !bytes.is_empty() {
            wire::put_bytes_field(&mut out.bytes, number, &bytes);
        }
    }

    pub(crate) fn get<T: Stored<As = u64>, C: FromIterator<T> + IntoIterator<Item = T>>(
        fields: Fields<'_>,
        number: u32,
    ) -> Result<C> {
        let mut numbers = Vec::new();
        for field in fields.only(number).all {
            let mut reader = wire::Reader::new(field.bytes()?);
            while !reader.rest().is_empty() {
                numbers.push(reader.varint()?);
            }
        }
        numbers.into_iter().map(T::from_stored).collect()
    }
}

/// A map, with a message for each entry: field 1 is the key, and those of the value follow.
pub(crate) mod entries {
    use super::*;

    pub(crate) fn put<K: Field, V: Message>(out: &mut Writer, number: u32, map: &BTreeMap<K, V>) {
        for (key, value) in map {
            out.nested(number, |out| {
                super::put(out, 1, key);
                value.write(out);
            });
        }
    }

    pub(crate) fn get<K: Field + Ord, V: Message>(
        fields: Fields<'_>,
        number: u32,
    ) -> Result<BTreeMap<K, V>> {
        let read = |entry: Fields<'_>| Ok((super::get(entry, 1)?, V::read(entry)?));
        let entries = fields.only(number).each().map(|entry| entry.nested(read));
        sorted_map(entries.collect::<Result<_>>()?)
    }
}

/// A map of which only the values are written.
pub(crate) mod values {
    use super::*;

    pub(crate) fn put<V: Keyed>(out: &mut Writer, number: u32, map: &BTreeMap<V::Key, V>) {
        map.values().for_each(|value| value.put(out, number));
    }

    pub(crate) fn get<V: Keyed>(fields: Fields<'_>, number: u32) -> Result<BTreeMap<V::Key, V>> {
        let mut map = BTreeMap::new();
        for value in super::get::<Vec<V>>(fields, number)? {
            ensure(map.insert(value.key(), value).is_none(), "duplicates")?;
        }
        Ok(map)
    }
}

/// A value that contains its key.
pub(crate) trait Keyed: Field {
    type Key: Ord;

    fn key(&self) -> Self::Key;
}

/// The map of entries that have to be in order, without duplicates.
pub(super) fn sorted_map<K: Ord, V>(entries: Vec<(K, V)>) -> Result<BTreeMap<K, V>> {
    ensure(entries.is_sorted_by(|a, b| a.0 < b.0), "order of entries")?;
    Ok(entries.into_iter().collect())
}
