//! The result of `compare()` as a table with a row for each value, the most distinctive of the selection first.

use std::collections::BTreeMap;

use clew_api::KeyValue;
use clew_status::table::format_rows;

use super::{format_label, format_number};
use crate::terminal::escape;

/// Says whether a series counts the selection or the baseline. Its other label is an attribute.
pub(super) const SIDE_LABEL: &str = "__meta_type";

/// The spans in the selection and in the baseline. A side lacks the values that are not among its
/// most frequent ones.
type SideCounts = [Option<f64>; 2];

#[derive(Default)]
struct AttributeCounts {
    totals: SideCounts,
    values: Vec<(String, SideCounts)>,
}

impl AttributeCounts {
    fn shares(&self, counts: SideCounts) -> [Option<f64>; 2] {
        [0, 1].map(|side| Some(counts[side]? / self.totals[side].filter(|total| *total > 0.0)?))
    }

    fn value_mut(&mut self, value: String) -> &mut SideCounts {
        let at = self.values.iter().position(|(known, _)| *known == value).unwrap_or_else(|| {
            self.values.push((value, SideCounts::default()));
            self.values.len() - 1
        });
        &mut self.values[at].1
    }
}

/// Each sample has the labels of its series, its time if there are steps, and its count.
pub(super) fn format_comparison<'a>(
    samples: impl Iterator<Item = (&'a [KeyValue], Option<String>, f64)>,
) -> String {
    let mut attributes = BTreeMap::<(Option<String>, &str), AttributeCounts>::new();
    for (labels, time, count) in samples {
        let [side, attribute] = labels else { continue };
        let counts = attributes.entry((time, attribute.key.as_str())).or_default();
        let value = || format_label(&attribute.value, true);
        match side.value.string_value.as_deref() {
            Some("selection") if count > 0.0 => counts.value_mut(value())[0] = Some(count),
            Some("baseline") if count > 0.0 => counts.value_mut(value())[1] = Some(count),
            Some("selection_total") => counts.totals[0] = Some(count),
            Some("baseline_total") => counts.totals[1] = Some(count),
            _ => {}
        }
    }
    let mut ranked = Vec::new();
    for ((time, attribute), counts) in &attributes {
        for (value, sides) in &counts.values {
            let shares = counts.shares(*sides);
            let cells = [0, 1].map(|side| match (sides[side], shares[side]) {
                (Some(count), Some(share)) => {
                    format!("{} ({:.1} %)", format_number(count), share * 100.0)
                }
                (count, _) => count.map_or_else(|| "-".to_owned(), format_number),
            });
            let row = time.iter().cloned().chain([escape(attribute), value.clone()]).chain(cells);
            ranked.push((
                time,
                shares[0].unwrap_or(0.0) - shares[1].unwrap_or(0.0),
                Vec::from_iter(row),
            ));
        }
    }
    ranked.sort_by(|a, b| a.0.cmp(b.0).then(b.1.total_cmp(&a.1)));
    let has_times = attributes.keys().any(|(time, _)| time.is_some());
    let header = has_times.then_some("TIME").into_iter().chain([
        "ATTRIBUTE",
        "VALUE",
        "SELECTION",
        "BASELINE",
    ]);
    let mut rows = vec![Vec::from_iter(header.map(str::to_owned))];
    rows.extend(ranked.into_iter().map(|(_, _, row)| row));
    format_rows(&rows)
}
