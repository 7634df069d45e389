//! Chooses the earlier days with which the present is compared. That finds what has crept up, and what has
//! been wrong since the first request of a morning.

use crate::thresholds::EARLIER_DAYS;

/// The days, counted back from today, whose same time can be the baseline. The best comes first: less else
/// has changed since a later day. `is_worse_than` returns `None` for a day with too few requests.
///
/// The oldest known day, which comes last, decides whether there is a change at all. Last week was the
/// same day of the week, and yesterday may already have had the change.
pub fn choose_earlier_days(is_worse_than: impl Fn(u32) -> Option<bool>) -> Vec<u32> {
    let known = EARLIER_DAYS.into_iter().filter_map(|days| Some((days, is_worse_than(days)?)));
    let known = Vec::from_iter(known);
    let has_changed = known.last().is_some_and(|(_, is_worse)| *is_worse);
    let worse = known.into_iter().filter(|(_, is_worse)| has_changed && *is_worse);
    worse.map(|(days, _)| days).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_week_decides_and_yesterday_is_preferred() {
        for (yesterday, last_week, expected) in [
            (Some(true), Some(true), &[1, 7][..]),
            (Some(false), Some(true), &[7]),
            (Some(true), Some(false), &[]),
            (Some(true), None, &[1]),
            (None, None, &[]),
        ] {
            let chosen = choose_earlier_days(|days| if days == 1 { yesterday } else { last_week });
            assert_eq!(chosen, expected, "{yesterday:?} {last_week:?}");
        }
    }
}
