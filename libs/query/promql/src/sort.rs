//! The order of series in the result of an instant query.

use std::cmp::Ordering;

use crate::row::SeriesRow;

/// NaN comes last in both directions.
pub(crate) fn compare_values(descending: bool, a: f64, b: f64) -> Ordering {
    let by_value = if descending { b.total_cmp(&a) } else { a.total_cmp(&b) };
    a.is_nan().cmp(&b.is_nan()).then(by_value)
}

/// Sorts rows by their first values.
pub(crate) fn sort_by_value(descending: bool, rows: &mut [SeriesRow]) {
    let value = |row: &SeriesRow| row.values.first().copied().flatten().unwrap_or(f64::NAN);
    rows.sort_by(|a, b| compare_values(descending, value(a), value(b)));
}

/// Sorts rows by the values of these labels in natural order, and then by all labels.
pub(crate) fn sort_by_labels(descending: bool, names: &[String], rows: &mut [SeriesRow]) {
    rows.sort_by(|a, b| {
        let (a, b) = if descending { (&b.labels, &a.labels) } else { (&a.labels, &b.labels) };
        let mut orders = names.iter().map(|name| chunks(a.get(name)).cmp(chunks(b.get(name))));
        orders.find(|order| order.is_ne()).unwrap_or_else(|| a.cmp(b))
    });
}

/// Splits text into runs of digits and runs of other characters, as keys by which `v9` comes before
/// `v10`. A number has the key of the text `0`, and then its length and its digits.
fn chunks(text: &str) -> impl Iterator<Item = (&[u8], usize, &[u8])> {
    let runs = text.as_bytes().chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
    runs.map(|run| match run[0].is_ascii_digit() {
        true => {
            let digits = &run[run.iter().take_while(|digit| **digit == b'0').count()..];
            (&b"0"[..], digits.len(), digits)
        }
        false => (run, 0, &[][..]),
    })
}
