//! The times of day and the weekdays at which a recurring mute rule applies.

use clew_api::mutes::MuteRecurrence;
use clew_model::UnixNanos;
use jiff::Timestamp;
use jiff::tz::{TimeZone, TimeZoneDatabase};
use serde::{Deserialize, Serialize};

use super::MuteError;

const DAY_MINUTES: u32 = 24 * 60;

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
        // Unlike the database of the system, the bundled one is the same on every node.
        let find = |name: &str| TimeZoneDatabase::bundled().get(name.trim());
        let time_zone = (given.time_zone.as_deref().map_or(Ok(TimeZone::UTC), find))
            .map_err(|_| invalid("time_zone", "an IANA name such as Europe/Berlin"))?;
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
    pub(super) fn contains(&self, time: UnixNanos) -> bool {
        let Ok(Ok(time)) = i64::try_from(time.as_seconds()).map(Timestamp::from_second) else {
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
    use clew_model::time::parse_timestamp;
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
