//! Durations, times and sizes, as settings and parameters have them.

use clew_model::time::{format_rfc3339, parse_duration, parse_timestamp};

use crate::seeds::from_texts;

pub(crate) fn check(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else { return };
    let _ = (parse_duration(text), clew_runtime::units::parse_bytes(text));
    if let Ok(time) = parse_timestamp(text) {
        parse_timestamp(&format_rfc3339(time)).unwrap();
    }
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    from_texts(&["1d2h3.5m", "250µs", "1.5 GiB", "1700000000.25", "2024-02-29T23:59:59.5+01:00"])
}
