//! The numbers that say what is significant, large or harmful. One that only tunes a single rule is next
//! to that rule, and is named after its decision. Health and incidents go by the public ones, too.

// Significance

/// The probability that chance alone makes any series of one detector significant.
pub(crate) const SIGNIFICANCE: f64 = 0.001;

/// The same for a drastic slowdown in a few minutes of data. A rank test
/// ignores the size of a change, so a dozen samples never reach the usual significance level.
pub(crate) const DRASTIC_SIGNIFICANCE: f64 = 0.5;

/// The log-likelihood ratio that decides a single question, such as whether a fault is over. It is
/// about 3.5 standard deviations.
pub(crate) const CLEAR_SCORE: f64 = 6.0;

/// From this score on, something is worth a closer look. A fault that is over was chosen from more
/// periods than one that lasts, and needs this much more.
pub(crate) const DOUBTFUL_SCORE: f64 = 2.0;

/// With fewer affected traces, one odd client may be all there is to it.
pub const TRACES_MIN: f64 = 5.0;

/// The same for a drastic slowdown in a few minutes of data, which has most of the traces.
pub(crate) const DRASTIC_TRACES_MIN: f64 = 3.0;

// Noise

/// This many steps show how much steps usually differ.
pub(crate) const STEPS_ENOUGH: usize = 12;

/// A baseline with fewer traces may happen to have no large one.
pub(crate) const TRACES_ENOUGH: f64 = 100.0;

/// The weight, in steps, of the assumption that a series has no bursts.
pub(crate) const PRIOR_STEPS: f64 = 6.0;

/// From this dispersion on, a series has bursts. Requests always do, because they come in sessions.
pub(crate) const BURSTY_DISPERSION: f64 = 2.0;

/// A moment may touch this many steps: a burst, the onsets of one fault, or spans on their way.
pub(crate) const BRIEF_STEPS: usize = 2;

/// Whoever asks about so few steps wants to know of a single bad one.
pub(crate) const SHORT_WINDOW_STEPS: usize = 5;

/// What happens more often than this is normal for a series.
pub(crate) const RECURRENCES_MAX: usize = 2;

/// An operation is compared within one class of requests if it has this many samples there.
pub(crate) const STRATUM_SAMPLES_MIN: f64 = 60.0;

// Size

/// Users notice if the time of their requests, or its p50 or p99, grows by this factor.
pub(crate) const VISIBLE_GROWTH: f64 = 1.1;

/// Added to both durations of a ratio, because a scheduler alone multiplies shorter ones.
pub(crate) const JITTER_MS: f64 = 0.5;

/// Below this failure rate, even a doubling goes unnoticed.
pub(crate) const NOTICEABLE_RATE: f64 = 0.001;

/// A delay matters if its milliseconds, times the share that it adds to all time of an endpoint,
/// reach this: 10 ms that double the time, or 100 ms that add a tenth.
pub(crate) const NOTICEABLE_MS: f64 = 10.0;

/// Nobody sets a shorter timeout.
pub(crate) const TIMEOUT_MS_MIN: f64 = 100.0;

/// From this failure rate on, something is failing, even if it has not changed lately.
pub const UNHEALTHY_RATE: f64 = 0.01;

/// A brief rise in calls only counts if requests got slower: beyond one of these quantiles of the
/// baseline, there are this many more of them, with this score.
pub(crate) const SLOW_QUANTILES: [f64; 3] = [0.5, 0.9, 0.98];
pub(crate) const SLOW_REQUESTS_MIN: f64 = 4.0;
pub(crate) const SLOW_REQUESTS_SCORE: f64 = 3.0;

/// Some requests are always rejected, and crawlers come and go. Their share must grow by this much.
pub(crate) const REJECTED_RISE_MIN: f64 = 0.02;

/// If more calls than this share have always been rejected, they are judged like failures.
pub const USUAL_REJECTED_SHARE_MAX: f64 = 0.5;

// Requests

/// Requests that take minutes are streams if there were some in this first fraction of the steps.
/// Otherwise, they hang.
pub(crate) const STREAMS_FIRST_SEEN_DIVISOR: usize = 4;

/// A producer waits for its consumer if more than this share of its messages look so.
pub(crate) const AWAITED_MESSAGES_SHARE_MIN: f64 = 0.25;

// Attribution

/// A delay can make other requests queue up if it occupies this many workers (Little's law).
pub(crate) const OCCUPIED_WORKERS_MIN: f64 = 0.1;

/// Retries that make this many times as many calls are a load of their own.
pub(crate) const STORM_GROWTH: f64 = 3.0;

// Harm, in failed requests

/// A request that takes this much longer counts as half a failure, and none as more than one.
pub(crate) const HALF_FAILURE_MS: f64 = 2_000.0;

/// The same for a message that waits longer. Nobody expects it to be handled at once.
pub(crate) const HALF_FAILURE_LAG_MS: f64 = 3_600_000.0;

/// The weight of what users may not have noticed: a failure that a caller handled, or a request
/// that never came.
pub(crate) const INDIRECT_HARM: f64 = 0.25;

// Traffic

/// Traffic has dropped if at most this share of it is left.
pub(crate) const REMAINING_MAX: f64 = 0.6;

/// With at most this share of its traffic left, a service may be down.
pub const OUTAGE_REMAINING_MAX: f64 = 0.2;

/// The usual traffic comes from at least and at most this many steps right before a drop. A slow
/// decline, as in the evening, is then no drop.
pub(crate) const TRAFFIC_BASELINE_STEPS: (usize, usize) = (5, 15);

/// A step with less than this share of the usual visits to all services has only stragglers.
pub const SILENT_SHARE: f64 = 0.05;

/// All traffic has stopped after this many silent minutes, in which this many visits were expected.
pub(crate) const SILENCE_MIN: (u32, f64) = (3, 30.0);

/// Endpoints vary more than whole services. One has lost its users if at most this share is left, for
/// at least this many whole minutes.
pub(crate) const ENDPOINT_REMAINING_MAX: f64 = 0.1;
pub(crate) const ENDPOINT_IDLE_MINUTES_MIN: f64 = 2.0;

/// Requests have only moved if another endpoint has gained this share of them.
pub(crate) const MOVED_REQUESTS_SHARE: f64 = 0.5;

// Earlier days

/// The present is compared with the same time so many days ago.
pub const EARLIER_DAYS: [u32; 2] = [1, 7];

/// What recurs by the day may be this many minutes early or late: an hour for summer time, and some jitter.
pub const DAY_SLACK_MINUTES: u32 = 75;

// Figures

/// A figure is that of one endpoint, or of one operation, if it has this share of the whole change.
pub(crate) const NARROW_FIGURE_SHARE: f64 = 0.8;

/// A sentence names the part that its figure is about if the figure of the whole is smaller by this factor.
pub(crate) const DILUTION_MIN: f64 = 1.25;

// Queues

/// A message is late if it waited this many times as long as usual, and this many milliseconds
/// longer. A clock that is set by a second or two does not get there.
pub(crate) const LATE: (f64, f64) = (3.0, 2_500.0);

/// A step of up to this many milliseconds is clock skew if it delays all messages alike, to within
/// this share. Real backlogs grow and shrink.
pub(crate) const SKEW: (f64, f64) = (10_000.0, 0.05);

/// A minute lags if this share of its messages is late, as with one stuck partition among ten.
pub(crate) const LATE_SHARE_MIN: f64 = 0.1;
