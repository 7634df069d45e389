//! The time range of every command that has one.
//!
//! Relative times are resolved here, so that servers of every release understand the request.

use clap::Args;
use clew_api::params::{
    ParamError, TimeBounds, TimeExpr, TimeRangeParams, parse_duration, require_length,
};
use clew_api::to_parameters;
use clew_model::{TimeRange, UnixNanos};
use clew_runtime::Clock;

use crate::query::QueryCommandError;

/// Any two of these determine the range.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct TimeRangeArgs {
    /// Length of the time range, such as 30m: up to now, up to --end, or from --start
    #[arg(long, value_name = "DURATION", help_heading = HEADING)]
    since: Option<String>,
    /// Its start, such as now-1h, 02:40 (UTC), 2026-01-31T12:00:00Z, or seconds since 1970
    #[arg(long, value_name = "TIME", help_heading = HEADING)]
    #[arg(allow_hyphen_values = true, overrides_with = "start")]
    start: Option<String>,
    /// Its end, in the same forms
    #[arg(long, value_name = "TIME", help_heading = HEADING)]
    #[arg(allow_hyphen_values = true, overrides_with = "end")]
    end: Option<String>,
}

const HEADING: &str = "Time range";

impl TimeRangeArgs {
    pub(crate) const fn is_given(&self) -> bool {
        self.since.is_some() || self.start.is_some() || self.end.is_some()
    }

    /// The range at the current time.
    pub(crate) fn resolve(&self) -> Result<CommandRange, QueryCommandError> {
        if self.since.is_some() && self.start.is_some() && self.end.is_some() {
            let message = "use at most two of --since, --start and --end";
            return Err(QueryCommandError::Invalid(message.to_owned()));
        }
        let now = Clock::system().now_unix();
        self.parse()
            .and_then(|given| CommandRange::new(given, now))
            .map_err(QueryCommandError::Invalid)
    }

    fn parse(&self) -> Result<TimeRangeParams, String> {
        let since = self.since.as_deref().map(|text| match parse_duration("since", text)? {
            length if length.is_zero() => {
                Err(ParamError::invalid("since", text, "use more than 0s"))
            }
            length => Ok(length),
        });
        Ok(TimeRangeParams {
            start: parse_time("start", self.start.as_deref())?,
            end: parse_time("end", self.end.as_deref())?,
            since: since.transpose().map_err(|error| format!("--since: {error}"))?,
        })
    }
}

/// Parses the option for the parameter `name`. Unlike the API, this refuses an empty time: an unset
/// shell variable would widen a deletion.
pub(crate) fn parse_time(name: &str, text: Option<&str>) -> Result<Option<TimeExpr>, String> {
    let time = text.map(|text| TimeExpr::parse_plausible(name, text)).transpose();
    time.map_err(|error| format!("--{}: {error}", name.replace('_', "-")))
}

/// The time range of a command: as it was given, and what that meant when the command began.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CommandRange {
    given: TimeRangeParams,
    pub(crate) bounds: TimeBounds,
    pub(crate) now: UnixNanos,
}

impl CommandRange {
    fn new(given: TimeRangeParams, now: UnixNanos) -> Result<CommandRange, String> {
        let range = CommandRange { given, bounds: given.bounds(now), now };
        // The server would only show numbers that the user has never seen.
        if let Some(start) = range.bounds.start.filter(|_| range.is_relative()) {
            let end = range.bounds.end.unwrap_or(now);
            require_length(TimeRange { start, end }).map_err(|error| error.to_string())?;
        }
        Ok(range)
    }

    /// Whether it depends on the current time.
    pub(crate) fn is_relative(self) -> bool {
        let mut ends = [self.given.start, self.given.end].into_iter().flatten();
        self.lookback().is_some() || ends.any(TimeExpr::is_relative)
    }

    /// The length of a range that ends now. The server counts it back by its own clock, so that it
    /// is not longer by the time that the request takes.
    fn lookback(self) -> Option<std::time::Duration> {
        match (self.given.start, self.given.end, self.given.since) {
            (Some(TimeExpr::Ago(length)), None, None) | (None, None, Some(length)) => Some(length),
            _ => None,
        }
    }

    /// For searches and exports, which need both ends or none, and take a start of zero as none.
    pub(crate) fn closed(self) -> Result<CommandRange, QueryCommandError> {
        let TimeBounds { start, end } = self.bounds;
        if start.is_none() && end.is_some() {
            return Err(QueryCommandError::Invalid("--end needs --since or --start".to_owned()));
        }
        let next_second = UnixNanos::from_seconds(self.now.as_seconds() + 1);
        let end = start.map(|_| end.unwrap_or(next_second));
        let bounds = TimeBounds { start: start.map(|start| start.max(UnixNanos(1))), end };
        Ok(CommandRange { bounds, ..self })
    }

    /// The range as it is sent.
    pub(crate) fn to_request(self) -> TimeRangeParams {
        match self.lookback() {
            None => absolute_range(self.bounds),
            since => TimeRangeParams { start: None, end: None, since },
        }
    }

    pub(crate) fn parameters(self) -> Vec<(String, String)> {
        to_parameters(&self.to_request())
    }

    /// The options to add to the command, so that a later run with a cursor has the same range.
    pub(crate) fn pinning_options(self) -> Vec<String> {
        // A cursor knows when such a range ended.
        if self.lookback().is_some() {
            return Vec::new();
        }
        let moves =
            |time: Option<TimeExpr>| time.map_or(self.given.since.is_none(), TimeExpr::is_relative);
        let start = self.bounds.start.filter(|_| moves(self.given.start));
        let end = self.bounds.end.filter(|_| moves(self.given.end));
        let options = to_parameters(&absolute_range(TimeBounds { start, end }));
        options.into_iter().map(|(option, time)| format!("--{option} {time}")).collect()
    }
}

pub(crate) fn absolute_range(TimeBounds { start, end }: TimeBounds) -> TimeRangeParams {
    TimeRangeParams { start: start.map(TimeExpr::At), end: end.map(TimeExpr::At), since: None }
}
