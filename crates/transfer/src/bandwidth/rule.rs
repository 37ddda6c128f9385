//! A scheduled bandwidth limit: `1MB/s mon-fri 8-18, 5MB/s`.

use std::fmt;

use jiff::civil::DateTime;

use super::speed::Speed;

const DAYS: [&str; 7] = [
    "monday",
    "tuesday",
    "wednesday",
    "thursday",
    "friday",
    "saturday",
    "sunday",
];
/// Minutes of a day.
const DAY: u16 = 24 * 60;
/// Parts that a rule may have: each hour of the week.
const MAX_PARTS: usize = 7 * 24;
/// What stands for no limit.
const NONE: &str = "none";

/// A minute of the week by the clock on the wall.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WeekMinute {
    /// 0 is Monday.
    pub(super) day: u8,
    /// Of the day.
    pub(super) minute: u16,
}

impl WeekMinute {
    /// Returns the minute in which a time on the wall lies.
    pub(super) fn of(time: DateTime) -> Self {
        let day = time.weekday().to_monday_zero_offset();
        let minute = i16::from(time.hour()) * 60 + i16::from(time.minute());
        Self {
            day: day.unsigned_abs(),
            minute: minute.unsigned_abs(),
        }
    }
}

/// A limit, which may be another one at other times.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Rule {
    /// What holds when none of the others does.
    always: Option<Speed>,
    parts: Vec<Part>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Part {
    speed: Option<Speed>,
    /// The first and the last day; the last may come before the first.
    days: Option<(u8, u8)>,
    /// Minutes of the day; the second may come before the first: then it ends on the next day.
    hours: Option<(u16, u16)>,
}

impl Rule {
    /// Reads speeds with commas between them, each perhaps with days and hours.
    ///
    /// # Errors
    /// What is wrong, for people.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut always = None;
        let mut parts = Vec::new();
        for text in text.split(',') {
            let part = Part::parse(text)?;
            if part.days.is_some() || part.hours.is_some() {
                parts.push(part);
            } else if always.replace(part.speed).is_some() {
                return Err(format!(
                    "{:?} needs days or hours, like \"mon-fri 8-18\": only one rate can be the default",
                    text.trim()
                ));
            }
        }
        if parts.len() > MAX_PARTS {
            return Err(format!("the schedule has more than {MAX_PARTS} entries"));
        }
        let always = always.flatten();
        Ok(Self { always, parts })
    }

    /// Returns what holds at a time. Where several parts do, it is the slowest.
    #[must_use]
    pub fn at(&self, time: WeekMinute) -> Option<Speed> {
        let mut holding = self.parts.iter().filter(|part| part.holds(time)).peekable();
        if holding.peek().is_none() {
            return self.always;
        }
        holding.filter_map(|part| part.speed).min()
    }

    /// Returns whether there is a limit at any time.
    #[must_use]
    pub fn limits(&self) -> bool {
        self.always.is_some() || self.parts.iter().any(|part| part.speed.is_some())
    }

    /// Returns whether it is another limit at other times.
    #[must_use]
    pub fn changes(&self) -> bool {
        !self.parts.is_empty()
    }
}

/// Writes it so that [`Rule::parse`] reads the same.
impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for part in &self.parts {
            write!(f, "{part}, ")?;
        }
        speed(f, self.always)
    }
}

fn speed(f: &mut fmt::Formatter<'_>, speed: Option<Speed>) -> fmt::Result {
    match speed {
        Some(speed) => write!(f, "{speed}"),
        None => f.write_str(NONE),
    }
}

impl Part {
    fn parse(text: &str) -> Result<Self, String> {
        let text = text.trim();
        // Between a number and its unit there may be a blank.
        let of_speed = |c: char| c.is_ascii_digit() || c == '.' || c == ' ';
        let unit = text.find(|c| !of_speed(c)).unwrap_or(text.len());
        let end = text[unit..].find(' ').map_or(text.len(), |end| unit + end);
        let (first, rest) = text.split_at(end);
        let mut part = Self {
            speed: (![NONE, "unlimited"]
                .iter()
                .any(|it| first.eq_ignore_ascii_case(it)))
            .then(|| Speed::parse(first))
            .transpose()?,
            days: None,
            hours: None,
        };
        for word in rest.split_whitespace() {
            let wrong = || format!("expected days like \"mon-fri\" or hours like \"8-18\", found {word:?}");
            let is_new = if word.starts_with(|c: char| c.is_ascii_digit()) {
                part.hours.replace(hours(word).ok_or_else(wrong)?).is_none()
            } else {
                part.days.replace(days(word).ok_or_else(wrong)?).is_none()
            };
            if !is_new {
                return Err(format!(
                    "unexpected {word:?} in {text:?}; separate rates with commas"
                ));
            }
        }
        Ok(part)
    }

    fn holds(&self, time: WeekMinute) -> bool {
        let (from, to) = self.hours.unwrap_or((0, DAY));
        let WeekMinute { day, minute } = time;
        if from < to {
            return self.is_on(day) && (from..to).contains(&minute);
        }
        // Past midnight it belongs to the day on which it began.
        (self.is_on(day) && minute >= from) || (self.is_on((day + 6) % 7) && minute < to)
    }

    fn is_on(&self, day: u8) -> bool {
        self.days.is_none_or(|(first, last)| {
            let after = |other: u8| (other + 7 - first) % 7;
            after(day) <= after(last)
        })
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        speed(f, self.speed)?;
        if let Some((first, last)) = self.days {
            let name = |day: u8| &DAYS[usize::from(day)][..3];
            write!(f, " {}", name(first))?;
            if first != last {
                write!(f, "-{}", name(last))?;
            }
        }
        if let Some((from, to)) = self.hours {
            let time = |minutes: u16| match (minutes / 60, minutes % 60) {
                (hour, 0) => hour.to_string(),
                (hour, minute) => format!("{hour}:{minute:02}"),
            };
            write!(f, " {}-{}", time(from), time(to))?;
        }
        Ok(())
    }
}

fn days(text: &str) -> Option<(u8, u8)> {
    let day = |text: &str| {
        let text = text.to_ascii_lowercase();
        let is_it = |name: &&str| text.len() >= 3 && name.starts_with(&text);
        DAYS.iter().position(is_it).and_then(|day| u8::try_from(day).ok())
    };
    match text.split_once('-') {
        Some((first, last)) => Some((day(first)?, day(last)?)),
        None => day(text).map(|day| (day, day)),
    }
}

fn hours(text: &str) -> Option<(u16, u16)> {
    let time = |text: &str| {
        let (hour, minute) = text.split_once(':').unwrap_or((text, "0"));
        let (hour, minute): (u16, u16) = (hour.parse().ok()?, minute.parse().ok()?);
        let time = hour.checked_mul(60)?.checked_add(minute)?;
        (minute < 60 && time <= DAY).then_some(time)
    };
    let (from, to) = text.split_once('-')?;
    let (from, to) = (time(from)?, time(to)?);
    (from != to && from < DAY).then_some((from, to))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn at(rule: &str, day: usize, time: &str) -> Option<u64> {
        let (hour, minute) = time.split_once(':').unwrap();
        let minute = hour.parse::<u16>().unwrap() * 60 + minute.parse::<u16>().unwrap();
        let day = u8::try_from(day).unwrap();
        Rule::parse(rule)
            .unwrap()
            .at(WeekMinute { day, minute })
            .map(Speed::bytes)
    }

    #[test]
    fn a_line_is_slow_on_workdays_and_fast_otherwise() {
        for rule in ["1MB/s mon-fri 8-18, 5MB/s", "5MB/s, 1MB/s 8:00-18:00 Monday-fri"] {
            for (day, time, mega) in [
                (0, "07:59", 5),
                (0, "08:00", 1),
                (4, "17:59", 1),
                (4, "18:00", 5),
                (5, "12:00", 5),
                (6, "12:00", 5),
            ] {
                assert_eq!(
                    at(rule, day, time),
                    Some(mega * 1_000_000),
                    "{rule}: {day} {time}"
                );
            }
        }
    }

    #[test]
    fn hours_past_midnight_belong_to_the_day_on_which_they_began() {
        let rule = "none fri 22-6, 1MB/s";
        let limit = Some(1_000_000);
        assert_eq!([at(rule, 4, "21:59"), at(rule, 4, "22:00")], [limit, None]);
        assert_eq!([at(rule, 5, "05:59"), at(rule, 5, "06:00")], [None, limit]);
        assert_eq!([at(rule, 4, "05:59"), at(rule, 5, "23:00")], [limit, limit]);
        let weekend = "none sat-mon, 1MB/s";
        assert_eq!([at(weekend, 6, "12:00"), at(weekend, 0, "23:59")], [None, None]);
        assert_eq!(at(weekend, 1, "00:00"), limit);
    }

    #[test]
    fn of_several_the_slowest_holds_and_without_any_there_is_no_limit() {
        assert_eq!(at("3MB/s 8-18, 2MB/s mon", 0, "12:00"), Some(2_000_000));
        assert_eq!(at("none 8-18, 2MB/s mon", 0, "12:00"), Some(2_000_000));
        assert_eq!(at("3MB/s 8-18, 2MB/s mon", 1, "20:00"), None);
        assert!(!Rule::parse("none").unwrap().limits());
        assert_eq!(Rule::parse("Unlimited"), Rule::parse("none"));
        assert!(Rule::parse("1MB/s 8-18").unwrap().limits());
    }

    #[test]
    fn the_clock_on_the_wall_counts() {
        let zone = jiff::tz::TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        for (utc, day, minute) in [
            ("2026-12-20T23:30:00Z", 0, 30),
            ("2026-06-21T21:59:00Z", 6, 24 * 60 - 1),
        ] {
            let time = utc.parse::<jiff::Timestamp>().unwrap();
            let time = time.to_zoned_datetime(zone.clone()).datetime();
            assert_eq!(WeekMinute::of(time), WeekMinute { day, minute }, "{utc}");
        }
    }

    #[test]
    fn what_cannot_be_is_named() {
        for (text, word) in [
            ("", "not a speed"),
            ("1MB/s,", "not a speed"),
            ("1MB/s noon", "\"noon\""),
            ("1MB/s 8-25", "\"8-25\""),
            ("1MB/s 8-8", "\"8-8\""),
            ("1MB/s 8", "\"8\""),
            ("1MB/s mo-fr", "\"mo-fr\""),
            ("1MB/s 8-18 20-22", "comma"),
            ("1MB/s, 2MB/s", "only one rate"),
            ("10kB/s 8-18", "too slow"),
        ] {
            let error = Rule::parse(text).unwrap_err();
            assert!(error.contains(word), "{text}: {error}");
        }
    }

    fn part() -> impl Strategy<Value = Part> {
        let speed = proptest::option::of((50_000u64..1 << 40).prop_map(Speed));
        let days = proptest::option::of((0u8..7, 0u8..7));
        let hours = (0..DAY, 0..=DAY).prop_filter("an empty time", |(from, to)| from != to);
        (speed, days, hours).prop_map(|(speed, days, hours)| Part {
            speed,
            days,
            hours: Some(hours),
        })
    }

    proptest! {
        #[test]
        fn what_is_shown_is_read_as_the_same(
            always in proptest::option::of((50_000u64..1 << 40).prop_map(Speed)),
            parts in proptest::collection::vec(part(), 0..4),
        ) {
            let rule = Rule { always, parts };
            prop_assert_eq!(Rule::parse(&rule.to_string()), Ok(rule));
        }

        #[test]
        fn any_text_is_read_or_refused(text in "[0-9a-zA-Z:/., -]{0,40}") {
            if let Ok(rule) = Rule::parse(&text) {
                prop_assert_eq!(Rule::parse(&rule.to_string()), Ok(rule));
            }
        }
    }
}
