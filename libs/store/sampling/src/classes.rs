//! Sorts traces into kinds of requests, so that [the floor](crate::SamplingFloor) can keep some of
//! each.

use std::borrow::Cow;
use std::hash::{DefaultHasher, Hash, Hasher};

use clew_model::time::HOUR_NANOS;
use clew_rollup::stored_pattern;

use crate::facts::WholeTraceFacts;

/// The number of leading segments that form the pattern of a name, as in `GET /user`.
const PATTERN_SEGMENTS: usize = 2;

/// The requests of an hour with the same root service, root operation and outcome. Operations that
/// only differ in IDs count as one.
///
/// The fields are hashes. In their order, the classes of a service are adjacent, and among these
/// the classes of a pattern.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TraceClass {
    /// The service and the hour.
    pub(crate) service: u32,
    /// Groups names that may differ only in an unrecognised ID, like `GET /user/ann` and `GET
    /// /user/bob`.
    pub(crate) pattern: u32,
    operation: u64,
}

impl TraceClass {
    /// The class of a trace; `None` if its root is missing.
    pub fn from_trace(facts: &WholeTraceFacts<'_>) -> Option<TraceClass> {
        let (service, name) = facts.root?;
        let (mut pattern, mut operation) = (DefaultHasher::new(), DefaultHasher::new());
        let mut count = 0;
        for segment in split_name(name) {
            if count < PATTERN_SEGMENTS {
                segment.hash(&mut pattern);
            }
            segment.hash(&mut operation);
            count += 1;
        }
        (service, facts.errors, count).hash(&mut pattern);
        (service, facts.errors).hash(&mut operation);
        let mut service_hour = DefaultHasher::new();
        (stored_pattern(service), facts.start / HOUR_NANOS).hash(&mut service_hour);
        #[allow(clippy::cast_possible_truncation, reason = "a part of a hash is a hash")]
        let (service, pattern) = (service_hour.finish() as u32, pattern.finish() as u32);
        Some(TraceClass { service, pattern, operation: operation.finish() })
    }
}

/// The words and path segments of an operation's name, without query strings, and with `*` for IDs
/// and e-mail addresses.
fn split_name(name: &str) -> impl Iterator<Item = Cow<'_, str>> {
    let words = name.split_whitespace().filter_map(|word| word.split('?').next());
    let segments = words.flat_map(|word| word.split('/')).filter(|segment| !segment.is_empty());
    segments.map(|segment| match segment.contains('@') || segment.contains("%40") {
        true => Cow::Borrowed("*"),
        false => stored_pattern(segment),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const FACTS: WholeTraceFacts<'static> =
        WholeTraceFacts { start: 1, duration: 1, errors: false, root: Some(("shop", "GET /")) };

    #[test]
    fn a_class_groups_similar_requests_by_hour() {
        let class = TraceClass::from_trace(&FACTS);
        assert_eq!(
            class,
            TraceClass::from_trace(&WholeTraceFacts { start: 2, duration: 9, ..FACTS })
        );
        for other in [
            WholeTraceFacts { start: HOUR_NANOS, ..FACTS },
            WholeTraceFacts { errors: true, ..FACTS },
            WholeTraceFacts { root: Some(("shop", "GET /cart")), ..FACTS },
            WholeTraceFacts { root: Some(("cart", "GET /")), ..FACTS },
        ] {
            assert_ne!(class, TraceClass::from_trace(&other));
        }
        assert_eq!(TraceClass::from_trace(&WholeTraceFacts { root: None, ..FACTS }), None);
    }

    #[test]
    fn ids_in_names_make_no_difference() {
        let class =
            |name| TraceClass::from_trace(&WholeTraceFacts { root: Some(("shop", name)), ..FACTS });
        for (one, other, is_same) in [
            ("GET /user/8123", "GET /user/7", true),
            ("GET /t/4bf92f35-77b3-4da6-a3ce-929d0e0e4736/log", "GET /t/deadbe12/log", true),
            ("GET /user/jo@example.org", "GET /user/ann%40example.com", true),
            ("GET /search?q=shoes", "GET /search?q=hats&page=two", true),
            ("process order-20261", "process order-99999", true),
            ("GET /v1/user", "GET /v2/user", false),
            ("GET /user/8123", "GET /user/8123/cart", false),
            ("GET /user/8123", "PUT /user/8123", false),
        ] {
            assert_eq!(class(one) == class(other), is_same, "{one} and {other}");
        }
    }
}
