//! How many requests a system gets at each time of the week.

use std::f64::consts::TAU;
use std::ops::Range;

use clew_model::time::{DAY_MINUTES, HOUR_MINUTES};

use super::{draw, uniform};
use crate::WorkloadRng;

/// The requests per minute of a system that is open, apart from ramps and lunch.
pub(super) const REQUESTS_MIN: f64 = 15.0;
const REQUESTS_MAX: f64 = 45.0;

/// One working day, in minutes of the whole calendar.
#[derive(Debug, Clone)]
pub(super) struct OfficeDay {
    pub(super) open: Range<u32>,
    pub(super) lunch: Range<u32>,
    /// How long people take to arrive, and to leave.
    pub(super) ramp_minutes: u32,
}

#[derive(Debug, Clone)]
enum OpeningHours {
    Always {
        busiest_minute: u32,
        weekend_share: f64,
    },
    /// By day; `None` for weekends.
    Office {
        days: Vec<Option<OfficeDay>>,
        lunch_share: f64,
    },
}

#[derive(Debug, Clone)]
pub(super) struct TrafficCalendar {
    hours: OpeningHours,
    peak_requests: f64,
    /// From this day on, all that recurs is an hour earlier or later, as after a change to summer time.
    shift_day: u32,
    shift_minutes: i32,
}

impl TrafficCalendar {
    pub(super) fn generate(rng: &mut WorkloadRng, days: u32, is_office: bool) -> TrafficCalendar {
        let mut calendar = TrafficCalendar {
            hours: OpeningHours::Always {
                busiest_minute: draw(rng, 12 * HOUR_MINUTES..20 * HOUR_MINUTES),
                weekend_share: uniform(rng, 0.4, 1.0),
            },
            peak_requests: uniform(rng, 2.0 * REQUESTS_MIN, REQUESTS_MAX),
            shift_day: draw(rng, 7..14),
            shift_minutes: *rng.pick(&[-60, 60]),
        };
        if is_office {
            let opens = draw(rng, 7 * HOUR_MINUTES..8 * HOUR_MINUTES + 30);
            let closes = draw(rng, 17 * HOUR_MINUTES..19 * HOUR_MINUTES);
            let lunch = draw(rng, 12 * HOUR_MINUTES + 15..13 * HOUR_MINUTES);
            let (ramp_minutes, lunch_share) = (draw(rng, 15..45), uniform(rng, 0.35, 0.7));
            let days = Vec::from_iter((0..days).map(|day| {
                let mut near = |time, jitter| {
                    calendar.minute_at(day, time) - jitter + draw(rng, 0..2 * jitter)
                };
                let (open, lunch) = (near(opens, 15)..near(closes, 20), near(lunch, 5));
                (!is_weekend(day)).then_some(OfficeDay {
                    open,
                    lunch: lunch..lunch + HOUR_MINUTES,
                    ramp_minutes,
                })
            }));
            calendar.hours = OpeningHours::Office { days, lunch_share };
        }
        calendar
    }

    /// The minute at which local clocks show `time` on a day.
    pub(super) const fn minute_at(&self, day: u32, time: u32) -> u32 {
        let shift = if day >= self.shift_day { self.shift_minutes } else { 0 };
        (day * DAY_MINUTES + time).saturating_add_signed(shift)
    }

    pub(super) const fn is_office(&self) -> bool {
        matches!(self.hours, OpeningHours::Office { .. })
    }

    pub(super) fn office_day(&self, day: u32) -> Option<&OfficeDay> {
        match &self.hours {
            OpeningHours::Office { days, .. } => days.get(day as usize)?.as_ref(),
            OpeningHours::Always { .. } => None,
        }
    }

    /// The expected number of requests.
    pub(super) fn requests_in(&self, minute: u32) -> f64 {
        let day = minute / DAY_MINUTES;
        match self.hours {
            OpeningHours::Always { busiest_minute, weekend_share } => {
                let since_peak = f64::from(minute) - f64::from(self.minute_at(day, busiest_minute));
                let cycle = 0.5 + 0.5 * (TAU * since_peak / f64::from(DAY_MINUTES)).cos();
                // A weekend begins and ends at the quietest time, so that traffic does not jump.
                let cycle_day =
                    (minute + DAY_MINUTES / 2).saturating_sub(busiest_minute) / DAY_MINUTES;
                let share = if is_weekend(cycle_day) { weekend_share } else { 1.0 };
                REQUESTS_MIN + share * cycle * (self.peak_requests - REQUESTS_MIN)
            }
            OpeningHours::Office { lunch_share, .. } => {
                let Some(office) = self.office_day(day).filter(|of| of.open.contains(&minute))
                else {
                    return 0.0;
                };
                let from_edge = (minute + 1 - office.open.start).min(office.open.end - minute);
                let ramp = (f64::from(from_edge) / f64::from(office.ramp_minutes)).min(1.0);
                let share = if office.lunch.contains(&minute) { lunch_share } else { 1.0 };
                ramp * share * self.peak_requests
            }
        }
    }
}

pub(super) const fn is_weekend(day: u32) -> bool {
    day % 7 >= 5
}
