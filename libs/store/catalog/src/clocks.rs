//! Majority agreement between clocks. A single clock may be wrong by any amount, so no single clock
//! decides anything.

use std::time::Duration;

use clew_model::UnixNanos;

/// Clocks with a smaller difference agree with each other.
pub const CLOCKS_APART_MAX: Duration = Duration::from_secs(60);

/// The time on which most of these clocks agree, all read at the same moment. `None` if there is
/// only one clock, or no majority.
///
/// It is the median, the lower one of two.
pub fn agreed_time(clocks: &[UnixNanos]) -> Option<UnixNanos> {
    let mut sorted = clocks.to_vec();
    sorted.sort_unstable();
    let median = *sorted.get(sorted.len().checked_sub(1)? / 2)?;
    let apart_max = u64::try_from(CLOCKS_APART_MAX.as_nanos()).unwrap_or(u64::MAX);
    let agreeing = sorted.iter().filter(|clock| clock.0.abs_diff(median.0) <= apart_max).count();
    (agreeing >= 2 && agreeing * 2 > sorted.len()).then_some(median)
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 86_400;

    fn agreed(offsets: &[i64]) -> Option<i64> {
        let now = UnixNanos::from_seconds(1_800_000_000);
        let clock = |seconds: &i64| UnixNanos(now.0.saturating_add_signed(seconds * 1_000_000_000));
        let agreed = agreed_time(&offsets.iter().map(clock).collect::<Vec<_>>())?;
        let apart = i128::from(agreed.0) - i128::from(now.0);
        Some(i64::try_from(apart).unwrap() / 1_000_000_000)
    }

    #[test]
    fn a_majority_decides() {
        assert_eq!(agreed(&[20 * DAY, 0, 1]), Some(1));
        assert_eq!(agreed(&[0, -20 * DAY, 0]), Some(0));
        assert_eq!(agreed(&[3_600, 0, 0, 0]), Some(0));
        assert_eq!(agreed(&[-20 * DAY, 20 * DAY, 0, 2, 5]), Some(2));
        assert_eq!(agreed(&[7, 0]), Some(0));
    }

    #[test]
    fn there_is_no_agreed_time_without_a_majority() {
        assert_eq!(agreed(&[]), None);
        assert_eq!(agreed(&[0]), None);
        assert_eq!(agreed(&[0, 3_600]), None);
        assert_eq!(agreed(&[0, 0, 20 * DAY, 20 * DAY]), None);
        assert_eq!(agreed(&[0, 3_600, -3_600]), None);
    }
}
