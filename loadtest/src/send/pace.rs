//! The send schedule. It is fixed (open loop), so that slow responses do not lower the offered
//! rate.

use std::time::Duration;

/// How fast spans are sent.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum SendRate {
    /// As fast as the server accepts them.
    Unlimited,
    /// At a rate, which is reached after a ramp.
    Rate {
        spans_per_second: f64,
        /// How long the rate takes to rise evenly from zero.
        ramp: Duration,
    },
}

impl SendRate {
    /// When the next span is due after `spans` have been sent, relative to the start. `None` means
    /// immediately.
    pub fn due(self, spans: u64) -> Option<Duration> {
        let SendRate::Rate { spans_per_second, ramp } = self else { return None };
        let (spans, ramp) = (spans as f64, ramp.as_secs_f64());
        // Within the ramp the count grows with the square of time.
        let in_ramp = spans_per_second * ramp / 2.0;
        let seconds = if spans < in_ramp {
            (2.0 * ramp * spans / spans_per_second).sqrt()
        } else {
            ramp / 2.0 + spans / spans_per_second
        };
        // If the rate is so low that the time overflows, the span is never due.
        Some(Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_without_ramp_is_even() {
        let pace = SendRate::Rate { spans_per_second: 100.0, ramp: Duration::ZERO };
        assert_eq!(pace.due(0), Some(Duration::ZERO));
        assert_eq!(pace.due(250), Some(Duration::from_millis(2500)));
        assert_eq!(SendRate::Unlimited.due(250), None);
    }

    #[test]
    fn a_ramp_sends_half_as_much_while_it_lasts_and_joins_the_rate() {
        let pace = SendRate::Rate { spans_per_second: 100.0, ramp: Duration::from_secs(10) };
        assert_eq!(pace.due(500), Some(Duration::from_secs(10)));
        assert_eq!(pace.due(125), Some(Duration::from_secs(5)));
        assert_eq!(pace.due(600), Some(Duration::from_secs(11)));
    }
}
