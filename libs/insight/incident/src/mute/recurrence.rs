//! The times of day and the weekdays at which a recurring mute rule applies.

use std::ops::Range;

use clew_api::mutes::MuteRecurrence;
use clew_model::UnixNanos;
use clew_model::time::{DAY_MINUTES, parse_timestamp};
use jiff::civil::{Date, Time};
use jiff::tz::{TimeZone, TimeZoneDatabase};
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use super::MuteError;

const WEEKDAYS: [&str; 7] =
    ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];

/// A valid recurrence. It follows the wall clock of its time zone, and so summer time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "MuteRecurrence", into = "MuteRecurrence")]
pub struct WeeklySchedule {
    /// In minutes since midnight, like `end`.
    start: u32,
    end: u32,
    /// Whether the range begins on each day, from Monday on.
    weekdays: [bool; 7],
    time_zone: TimeZone,
}

fn parse_time(text: &str) -> Option<u32> {
    let (hours, minutes) = text.trim().split_once(':')?;
    let (hours, minutes) = (hours.parse::<u8>().ok()?, minutes.parse::<u8>().ok()?);
    (minutes < 60).then_some(u32::from(hours) * 60 + u32::from(minutes))
}

fn parse_weekday(text: &str) -> Option<usize> {
    let text = text.trim().to_ascii_lowercase();
    WEEKDAYS.iter().position(|name| text.len() >= 3 && name.starts_with(&text))
}

fn parse_weekdays(texts: &[String]) -> Option<[bool; 7]> {
    let mut weekdays = [false; 7];
    for text in texts {
        let (first, last) = text.split_once(':').unwrap_or((text, text));
        let (first, last) = (parse_weekday(first)?, parse_weekday(last)?);
        for offset in 0..=(last + 7 - first) % 7 {
            weekdays[(first + offset) % 7] = true;
        }
    }
    weekdays.contains(&true).then_some(weekdays)
}

/// UTC if there is no name.
pub(super) fn find_time_zone(name: Option<&str>) -> Option<TimeZone> {
    // Unlike the database of the system, the bundled one is the same on every node.
    name.map_or(Some(TimeZone::UTC), |name| TimeZoneDatabase::bundled().get(name.trim()).ok())
}

fn to_timestamp(seconds: u64) -> Option<Timestamp> {
    Timestamp::from_second(i64::try_from(seconds).ok()?).ok()
}

/// Like [`parse_timestamp`], but a date or time without an offset is on the wall clock of `zone`.
pub(super) fn parse_in_zone(text: &str, zone: &TimeZone) -> Option<UnixNanos> {
    let as_utc = |suffix| parse_timestamp(&format!("{}{suffix}", text.trim())).ok();
    let Some(as_utc) = ["Z", ":00Z", "T00:00:00Z"].into_iter().find_map(as_utc) else {
        return parse_timestamp(text).ok();
    };
    let wall_clock = TimeZone::UTC.to_datetime(to_timestamp(as_utc.as_seconds())?);
    let seconds = zone.to_timestamp(wall_clock).ok()?.as_second();
    u64::try_from(seconds).ok().map(UnixNanos::from_seconds)
}

impl TryFrom<MuteRecurrence> for WeeklySchedule {
    type Error = MuteError;

    fn try_from(given: MuteRecurrence) -> Result<WeeklySchedule, MuteError> {
        let invalid = |name: &str, advice: &str| {
            MuteError(format!("invalid {name} of the recurrence: use {advice}"))
        };
        let start = parse_time(&given.start_time)
            .filter(|start| *start < DAY_MINUTES)
            .ok_or_else(|| invalid("start_time", "a time from 00:00 to 23:59"))?;
        let end = parse_time(&given.end_time)
            .filter(|end| *end <= DAY_MINUTES && *end != start)
            .ok_or_else(|| invalid("end_time", "a time up to 24:00 that is not the start"))?;
        let weekdays = (given.weekdays.as_deref().map_or(Some([true; 7]), parse_weekdays))
            .ok_or_else(|| invalid("weekdays", "days such as saturday or monday:friday"))?;
        let time_zone = find_time_zone(given.time_zone.as_deref())
            .ok_or_else(|| invalid("time_zone", "an IANA name such as Europe/Berlin"))?;
        Ok(WeeklySchedule { start, end, weekdays, time_zone })
    }
}

impl From<WeeklySchedule> for MuteRecurrence {
    fn from(schedule: WeeklySchedule) -> MuteRecurrence {
        let [start_time, end_time] = [schedule.start, schedule.end]
            .map(|minutes| format!("{:02}:{:02}", minutes / 60, minutes % 60));
        let days = WEEKDAYS.into_iter().zip(schedule.weekdays).filter(|(_, is_set)| *is_set);
        let days = days.map(|(name, _)| name.to_owned());
        MuteRecurrence {
            start_time,
            end_time,
            weekdays: schedule.weekdays.contains(&false).then(|| days.collect()),
            time_zone: schedule.time_zone.iana_name().map(str::to_owned),
        }
    }
}

impl WeeklySchedule {
    pub(super) fn time_zone(&self) -> &TimeZone {
        &self.time_zone
    }

    /// The first period that ends after a time. All are in seconds since 1970.
    pub(super) fn next_period(&self, after: u64) -> Option<Range<u64>> {
        let today = self.time_zone.to_datetime(to_timestamp(after)?).date();
        let days = std::iter::successors(today.yesterday().ok(), |day| day.tomorrow().ok());
        // Summer time can skip the only period of a week.
        days.take(2 + 2 * WEEKDAYS.len())
            .filter_map(|day| self.period_of(day))
            .find(|period| period.end > after.max(period.start))
    }

    fn period_of(&self, day: Date) -> Option<Range<u64>> {
        let at = |minutes: u32| {
            let midnight = day.to_datetime(Time::midnight());
            let time = midnight.checked_add(SignedDuration::from_mins(i64::from(minutes))).ok()?;
            u64::try_from(self.time_zone.to_timestamp(time).ok()?.as_second()).ok()
        };
        if !self.weekdays[usize::from(day.weekday().to_monday_zero_offset().unsigned_abs())] {
            return None;
        }
        let end = if self.start < self.end { self.end } else { self.end + DAY_MINUTES };
        Some(at(self.start)?..at(end)?)
    }

    pub(super) fn contains(&self, time: UnixNanos) -> bool {
        let Some(time) = to_timestamp(time.as_seconds()) else {
            return false;
        };
        let local = self.time_zone.to_datetime(time);
        let [hour, minute] = [local.hour(), local.minute()].map(|of| u32::from(of.unsigned_abs()));
        let minute = hour * 60 + minute;
        let today = usize::from(local.weekday().to_monday_zero_offset().unsigned_abs());
        if self.start < self.end {
            return self.weekdays[today] && (self.start..self.end).contains(&minute);
        }
        // The hours after midnight belong to the day on which the range began.
        (self.weekdays[today] && minute >= self.start)
            || (self.weekdays[(today + 6) % 7] && minute < self.end)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn check(recurrence: Value, expected: &[(&str, bool)]) {
        let schedule: WeeklySchedule = serde_json::from_value(recurrence).unwrap();
        let stored: WeeklySchedule = serde_json::from_value(json!(schedule)).unwrap();
        for (time, is_inside) in expected {
            let parsed = parse_timestamp(time).unwrap();
            assert_eq!(
                [schedule.contains(parsed), stored.contains(parsed)],
                [*is_inside; 2],
                "{time}"
            );
            let period = schedule.next_period(parsed.as_seconds()).unwrap();
            assert_eq!(period.contains(&parsed.as_seconds()), *is_inside, "{time}");
        }
    }

    #[test]
    fn a_range_over_midnight_belongs_to_the_day_of_its_start() {
        // 1 January 2027 is a Friday.
        check(
            json!({"start_time": "22:00", "end_time": "2:30", "weekdays": ["Fri"]}),
            &[
                ("2027-01-01T01:00:00Z", false),
                ("2027-01-01T21:59:59Z", false),
                ("2027-01-01T22:00:00Z", true),
                ("2027-01-02T02:29:59Z", true),
                ("2027-01-02T02:30:00Z", false),
                ("2027-01-02T23:00:00Z", false),
            ],
        );
        check(
            json!({"start_time": "00:00", "end_time": "24:00", "weekdays": ["saturday:monday"]}),
            &[
                ("2027-01-01T23:59:59Z", false),
                ("2027-01-04T23:59:59Z", true),
                ("2027-01-05T00:00:00Z", false),
            ],
        );
    }

    #[test]
    fn it_follows_summer_time() {
        check(
            json!({"start_time": "04:00", "end_time": "05:00", "time_zone": "Europe/Berlin"}),
            &[
                ("2027-03-27T02:30:00Z", false),
                ("2027-03-27T03:30:00Z", true),
                ("2027-03-28T02:30:00Z", true),
                ("2027-03-28T03:30:00Z", false),
            ],
        );
    }

    #[test]
    fn mistakes_are_refused() {
        for (field, value) in [
            ("start_time", json!("24:00")),
            ("start_time", json!("1:60")),
            ("end_time", json!("01:00")),
            ("end_time", json!("24:01")),
            ("weekdays", json!(["mo"])),
            ("weekdays", json!([])),
            ("weekdays", Value::Null),
            ("time_zone", json!("Europe/Atlantis")),
            ("time_zone", Value::Null),
        ] {
            let mut recurrence = json!({"start_time": "01:00", "end_time": "02:00"});
            recurrence[field] = value;
            let error = serde_json::from_value::<WeeklySchedule>(recurrence).unwrap_err();
            assert!(error.to_string().starts_with(&format!("invalid {field}")), "{error}");
        }
    }
}
