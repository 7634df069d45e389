//! Alternative field encodings, for `with` in [`messages!`](super::messages).

use std::collections::BTreeMap;

use clew_model::{UnixNanos, wire};

use super::scalars::WireScalar;
use super::{MessageFields, MessageWriter, Result, WireField, WireMessage, ensure, get, put};

/// Eight bytes, like a timestamp. Shorter than a varint for random numbers.
pub(crate) mod fixed {
    use super::*;

    pub(crate) fn put(out: &mut MessageWriter, number: u32, value: &u64) {
        super::put(out, number, &UnixNanos(*value));
    }

    pub(crate) fn get(fields: MessageFields<'_>, number: u32) -> Result<u64> {
        Ok(super::get::<UnixNanos>(fields, number)?.0)
    }
}

/// Omits the default value, to match releases that did not have the field.
pub(crate) mod unless_default {
    use super::*;

    pub(crate) fn put<T: WireField + Default + PartialEq>(
        out: &mut MessageWriter,
        number: u32,
        value: &T,
    ) {
        if *value != T::default() {
            super::put(out, number, value);
        }
    }

    pub(crate) fn get<T: WireField + Default>(fields: MessageFields<'_>, number: u32) -> Result<T> {
        Ok(super::get::<Option<T>>(fields, number)?.unwrap_or_default())
    }
}

/// A message whose fields are part of the enclosing one, from this number on.
pub(crate) mod inline {
    use super::*;

    pub(crate) fn put<M: WireMessage>(out: &mut MessageWriter, _: u32, value: &M) {
        value.write(out);
    }

    pub(crate) fn get<M: WireMessage>(fields: MessageFields<'_>, _: u32) -> Result<M> {
        M::read(fields)
    }
}

/// A list of numbers in one field.
pub(crate) mod packed {
    use super::*;

    pub(crate) fn put<'a, T: WireScalar<As = u64> + 'a>(
        out: &mut MessageWriter,
        number: u32,
        values: impl IntoIterator<Item = &'a T>,
    ) {
        let mut bytes = Vec::new();
        values.into_iter().for_each(|value| wire::put_varint(&mut bytes, value.stored()));
        if !bytes.is_empty() {
            wire::put_bytes_field(&mut out.bytes, number, &bytes);
        }
    }

    pub(crate) fn get<T: WireScalar<As = u64>, C: FromIterator<T> + IntoIterator<Item = T>>(
        fields: MessageFields<'_>,
        number: u32,
    ) -> Result<C> {
        let mut numbers = Vec::new();
        for field in fields.field(number).all {
            let mut reader = wire::ProtobufReader::new(field.bytes()?);
            while !reader.rest().is_empty() {
                numbers.push(reader.varint()?);
            }
        }
        numbers.into_iter().map(T::from_stored).collect()
    }
}

/// A map of scalars, with a message of key and value for each entry.
pub(crate) mod pairs {
    use super::*;

    pub(crate) fn put<K: WireField + Clone, V: WireField + Clone>(
        out: &mut MessageWriter,
        number: u32,
        map: &BTreeMap<K, V>,
    ) {
        map.iter().for_each(|(key, value)| (key.clone(), value.clone()).put(out, number));
    }

    pub(crate) fn get<K: WireField + Ord, V: WireField>(
        fields: MessageFields<'_>,
        number: u32,
    ) -> Result<BTreeMap<K, V>> {
        sorted_map(super::get(fields, number)?)
    }
}

/// A map, with a message for each entry: field 1 is the key, and those of the value follow.
pub(crate) mod entries {
    use super::*;

    pub(crate) fn put<K: WireField, V: WireMessage>(
        out: &mut MessageWriter,
        number: u32,
        map: &BTreeMap<K, V>,
    ) {
        for (key, value) in map {
            out.nested(number, |out| {
                super::put(out, 1, key);
                value.write(out);
            });
        }
    }

    pub(crate) fn get<K: WireField + Ord, V: WireMessage>(
        fields: MessageFields<'_>,
        number: u32,
    ) -> Result<BTreeMap<K, V>> {
        let read = |entry: MessageFields<'_>| Ok((super::get(entry, 1)?, V::read(entry)?));
        let entries = fields.field(number).occurrences().map(|entry| entry.nested(read));
        sorted_map(entries.collect::<Result<_>>()?)
    }
}

/// A map of which only the values are written.
pub(crate) mod values {
    use super::*;

    pub(crate) fn put<V: KeyedValue>(
        out: &mut MessageWriter,
        number: u32,
        map: &BTreeMap<V::Key, V>,
    ) {
        map.values().for_each(|value| value.put(out, number));
    }

    pub(crate) fn get<V: KeyedValue>(
        fields: MessageFields<'_>,
        number: u32,
    ) -> Result<BTreeMap<V::Key, V>> {
        let mut map = BTreeMap::new();
        for value in super::get::<Vec<V>>(fields, number)? {
            ensure(map.insert(value.key(), value).is_none(), "duplicates")?;
        }
        Ok(map)
    }
}

/// A value that contains its key.
pub(crate) trait KeyedValue: WireField {
    type Key: Ord;

    fn key(&self) -> Self::Key;
}

/// Builds a map from entries that must be sorted and unique.
pub(super) fn sorted_map<K: Ord, V>(entries: Vec<(K, V)>) -> Result<BTreeMap<K, V>> {
    ensure(entries.is_sorted_by(|a, b| a.0 < b.0), "order of entries")?;
    Ok(entries.into_iter().collect())
}
