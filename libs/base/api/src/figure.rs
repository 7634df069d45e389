//! A number together with the query that produced it. Every link to spans is made from one.

use serde::{Deserialize, Serialize};

use crate::ScopeQuery;

/// A number of spans, and the query that finds exactly these.
///
/// Its other fields are parameters of `/api/search` and of `/api/metrics/query`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct LinkedCount {
    /// Each span counts with its weight. Absent if they were not counted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
    /// In TraceQL.
    pub q: String,
    #[serde(flatten)]
    pub scope: ScopeQuery,
    /// The spans start after this time, in seconds since 1970.
    pub start: u64,
    /// They start no later than this.
    pub end: u64,
}

/// A share in percent, without the sign. One that is neither none nor all never reads `0` or `100`: it
/// gets one more decimal, and beyond that reads `<0.1` or `>99.9`.
pub fn format_percentage(share: f64, decimals: usize) -> String {
    let (percent, finest) = (share * 100.0, decimals.max(1));
    let format = |value: f64, decimals: usize| format!("{value:.decimals$}");
    // A quotient of sums may miss 1 by a rounding error.
    let is_part = share > 0.0 && share < 1.0 - 1e-9;
    let is_true = |decimals: &usize| {
        !is_part
            || ![0.0, 100.0].map(|of| format(of, *decimals)).contains(&format(percent, *decimals))
    };
    let step = (0..finest).fold(1.0, |step, _| step / 10.0);
    match [decimals, finest].into_iter().find(is_true) {
        Some(decimals) => format(percent, decimals),
        None if share < 0.5 => format!("<{}", format(step, finest)),
        None => format!(">{}", format(100.0 - step, finest)),
    }
}

/// Such as `2.5 %`, `43 %` or `99.6 %`.
pub fn format_share(share: f64) -> String {
    format!("{} %", format_percentage(share, usize::from(share > 0.0 && share < 0.0995)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_never_reads_as_all_or_none() {
        for (share, text) in [
            (0.0, "0 %"),
            (0.000_4, "<0.1 %"),
            (0.025, "2.5 %"),
            (0.099_9, "10 %"),
            (0.994, "99 %"),
            (0.996, "99.6 %"),
            (0.999_7, ">99.9 %"),
            (1.0, "100 %"),
            (1.5, "150 %"),
        ] {
            assert_eq!(format_share(share), text);
        }
        assert_eq!(format_percentage(0.004, 0), "0.4");
        assert_eq!(format_percentage(0.999_97, 2), ">99.99");
    }
}
