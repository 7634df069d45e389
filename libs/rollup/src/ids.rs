//! Removes IDs from the names of operations. Otherwise, every `GET /user/8123` would be a separate
//! series.

use std::borrow::Cow;
use std::sync::Arc;

use clew_traceql::conditions::escape_regex;

use crate::keys::{SeriesKey, SeriesNames};

/// Replaces each part of an operation's name that looks like an ID with `*`: `GET /user/8123`
/// becomes `GET /user/*`.
pub fn without_ids(name: &str) -> Cow<'_, str> {
    let is_between = |c: char| !c.is_alphanumeric() && c != '-';
    if !name.bytes().any(|byte| byte.is_ascii_digit()) || !name.split(is_between).any(is_id) {
        return Cow::Borrowed(name);
    }
    let mut plain = String::with_capacity(name.len());
    for part in name.split_inclusive(is_between) {
        let word = part.trim_end_matches(is_between);
        plain.push_str(if is_id(word) { "*" } else { word });
        plain.push_str(&part[word.len()..]);
    }
    Cow::Owned(plain)
}

/// A regular expression that matches all names that become `name`, and `name` itself. `None` if it
/// has no `*`.
pub fn id_pattern(name: &str) -> Option<String> {
    name.contains('*').then(|| Vec::from_iter(name.split('*').map(escape_regex)).join(".+"))
}

/// Numbers, words with at least four digits, and longer ones of digits and letters up to f. `v2`
/// and `s3` are not IDs.
fn is_id(word: &str) -> bool {
    let digits = word.bytes().filter(u8::is_ascii_digit).count();
    let is_hex = word.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
    digits > 0 && (digits == word.len() || digits >= 4 || (is_hex && word.len() >= 8))
}

/// Replaces IDs in the operations of the selected services, which are given by the numbers of their
/// names.
pub(crate) fn replace_ids_in(
    mut key: SeriesKey,
    names: &mut SeriesNames,
    is_selected: impl Fn(u32) -> bool,
) -> SeriesKey {
    for (operation, service) in key.shape.operations() {
        if is_selected(key.names[*service]) {
            if let Cow::Owned(pattern) = without_ids(&names[key.names[*operation]]) {
                key.names[*operation] = names.intern(Arc::from(pattern));
            }
            key.mark_pattern(names.all());
        }
    }
    key
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Rollup, RollupOptions, RollupParent, RollupSpan};

    #[test]
    fn words_that_look_like_ids_are_replaced() {
        for (name, plain) in [
            ("GetCart", "GetCart"),
            ("GET /user/8123", "GET /user/*"),
            ("GET /user/8123/cart?x=1", "GET /user/*/cart?x=*"),
            ("/api/v1/orders/{id}", "/api/v1/orders/{id}"),
            ("/t/4bf92f35-77b3-4da6-a3ce-929d0e0e4736", "/t/*"),
            ("lock order-20261", "lock *"),
            ("s3.Put ü7", "s3.Put ü7"),
        ] {
            assert_eq!(without_ids(name), plain);
            assert_eq!(without_ids(plain), plain);
        }
        assert_eq!(id_pattern("GET /a.b/*/c").unwrap(), r"GET /a\.b/.+/c");
        assert_eq!(id_pattern("GET /"), None);
    }

    /// Two requests of different users.
    fn counted(replaces_ids: bool) -> Rollup {
        let mut builder = crate::RollupBuilder::new(crate::RollupSelection::ALL)
            .with_options(RollupOptions { replace_ids: replaces_ids, ..RollupOptions::DEFAULT });
        for name in ["GET /user/8123", "GET /user/77"] {
            let (service, name) = (builder.service("shop 24", ""), builder.operation(name));
            let (kind, status, parent) = (2, 0, RollupParent::Root);
            let (start, nanos, bytes, peer) = (7, 1000, 100, None);
            let span = RollupSpan {
                service,
                name,
                kind,
                status,
                start,
                nanos,
                bytes,
                parent,
                peer,
                dimensions: None,
                traits: Default::default(),
            };
            builder.add_trace(&[span]);
        }
        builder.take()
    }

    #[test]
    fn it_does_not_matter_when_ids_are_replaced() {
        let (raw, plain) = (counted(false), counted(true));
        let names =
            |rollup: &Rollup| rollup.minutes().map(|(_, series)| series.len()).sum::<usize>();
        assert_eq!((names(&raw), names(&plain)), (8, 5));
        let mut later = raw.clone();
        later.replace_ids();
        assert_eq!(later, plain);
        // A sum has one kind of names, no matter which part had them.
        let mut sums = [raw.clone(), plain.clone()];
        sums[0].merge(plain.clone());
        sums[1].merge(raw.clone());
        assert_eq!(sums[0], sums[1]);
        sums[0].subtract(raw);
        assert_eq!(sums[0], plain);
        let stored = Rollup::decode(&plain.encode(), &crate::RollupSelection::ALL).unwrap();
        assert_eq!((&stored, stored.is_without_ids()), (&plain, true));
    }
}
