//! The times that `--to-time`, `--at` and `--since` take. Other spellings are refused, because a wrong guess would restore the
//! wrong state.

use crate::{args::Flag, exit, failure::Failure};
use jiff::{
    Span, Timestamp, ZonedDateTime,
    civil::{Date, Time},
    tz::TimeZone,
};

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum TimeError {
    #[error(
        "expected a time such as 2030-01-31T09:14:00Z, 2030-01-31T10:14+01:00 or \"10m ago\", or a local time \
         such as \"2030-01-31 09:14\", \"yesterday 17:00\" or 09:14"
    )]
    Unrecognized,
    #[error(
        "the clocks were changed then, so that time occurred twice or never; add an offset such as +01:00"
    )]
    ClockChange,
    #[error("it is later than now; add the date")]
    LaterToday,
    #[error(
        "the time zone in TZ cannot be loaded; correct it, install tzdata, or add an offset such as +01:00"
    )]
    UnknownZone,
}

/// Parses `text`, the value of `flag`. The time must not be in the future.
pub(crate) fn parse_flag(flag: &Flag, text: &str) -> Result<Timestamp, Failure> {
    // A machine without any zone, such as a container, runs on UTC.
    let is_named = std::env::var_os("TZ").is_some();
    let zone = TimeZone::try_system().unwrap_or(if is_named { TimeZone::unknown() } else { TimeZone::UTC });
    let now = Timestamp::now().to_zoned_datetime(zone);
    let problem = match parse(text, &now) {
        // The minute allows for clocks that differ.
        Ok(time) if time.as_second() <= now.timestamp().as_second() + 60 => return Ok(time),
        Ok(time) => format!("{time} is in the future; check the time zone"),
        Err(error) => error.to_string(),
    };
    Err(Failure::new(exit::ERROR, format!("--{} {text:?}: {problem}", flag.name)))
}

/// Formats `time` in `zone`, to the second, in a form that [`parse_flag`] reads.
pub(crate) fn format(time: Timestamp, zone: &TimeZone) -> String {
    time.to_zoned_datetime(zone.clone()).strftime("%Y-%m-%dT%H:%M:%S%:z").to_string()
}

/// Parses `text`. A time without an offset is in the zone of `now`.
fn parse(text: &str, now: &ZonedDateTime) -> Result<Timestamp, TimeError> {
    let text = text.trim();
    match text.parse().ok().or_else(|| unix(text)).or_else(|| relative(text, now)) {
        Some(time) => Ok(time),
        None => local(text, now),
    }
}

/// Seconds since 1970, as `date +%s` prints them. Shorter numbers are more likely revisions.
fn unix(text: &str) -> Option<Timestamp> {
    Timestamp::strptime("%s%.f", text).ok().filter(|time| time.as_second() >= 1_000_000_000)
}

/// `10m ago` or `1 hour 30 minutes ago`.
fn relative(text: &str, now: &ZonedDateTime) -> Option<Timestamp> {
    let span: Span = text.strip_suffix(" ago")?.parse().ok()?;
    Some(now.checked_sub(span.abs()).ok()?.timestamp())
}

/// A time of day, after an optional date or `yesterday`.
fn local(text: &str, now: &ZonedDateTime) -> Result<Timestamp, TimeError> {
    let (day, time) = text.split_once([' ', 'T']).unwrap_or(("", text));
    let date = match day {
        "" => Some(now.date()),
        "yesterday" => now.date().yesterday().ok(),
        // `%Y` would also take a year of two digits.
        _ => Date::strptime("%Y-%m-%d", day).ok().filter(|date| date.year() >= 1970),
    };
    let time = Time::strptime("%H:%M:%S%.f", time).or_else(|_| Time::strptime("%H:%M", time));
    let (date, time) = date.zip(time.ok()).ok_or(TimeError::Unrecognized)?;
    if now.time_zone().is_unknown() {
        return Err(TimeError::UnknownZone);
    }
    let found = now.time_zone().to_ambiguous_timestamp(date.to_datetime(time)).unambiguous();
    let found = found.map_err(|_| TimeError::ClockChange)?;
    if day.is_empty() && found > now.timestamp() { Err(TimeError::LaterToday) } else { Ok(found) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 12:00 in central Europe.
    fn parsed(text: &str) -> Result<String, TimeError> {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        let now = "2030-01-31T11:00:00Z".parse::<Timestamp>().unwrap().to_zoned_datetime(zone);
        parse(text, &now).map(|time| time.to_string())
    }

    #[test]
    fn parses_the_documented_forms() {
        let spellings = "2030-01-31T09:14:00Z|2030-01-31T10:14+01:00|2030-01-31 04:14:00-0500| 2030-01-31 10:14 |\
            2030-01-31T10:14:00|10:14|1896081240|1896081240.000000|106m ago|1 hour 46 minutes ago";
        for text in spellings.split('|') {
            assert_eq!(parsed(text).as_deref(), Ok("2030-01-31T09:14:00Z"), "{text}");
        }
        assert_eq!(parsed("yesterday 21:30:01.25").as_deref(), Ok("2030-01-30T20:30:01.25Z"));
        assert_eq!(parsed("2029-07-01 0:00").as_deref(), Ok("2029-06-30T22:00:00Z"));
    }

    #[test]
    fn no_part_of_a_time_is_ignored_or_guessed() {
        let spellings = "|soon|4711|10m|1896081240000|30-01-31 9:00|2030-02-30 9:00|2030-01-31 25:00|9:00 10:00|é:é|\
            01/02/2030 10:00|Friday 9:00|9:00 PM|9:00Z|2030-01-31 10:00 CST|2030-01-31 10:00[Asia/Tokyo]|\
            Thu, 31 Jan 2030 10:14:00 CET";
        for text in spellings.split('|') {
            assert_eq!(parsed(text), Err(TimeError::Unrecognized), "{text}");
        }
        assert_eq!(parsed("2029-10-28 02:30"), Err(TimeError::ClockChange));
        assert_eq!(parsed("2029-03-25 02:30"), Err(TimeError::ClockChange));
        assert_eq!(parsed("23:00"), Err(TimeError::LaterToday));
    }
}
