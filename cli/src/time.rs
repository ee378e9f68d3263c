//! The times that `--to-time`, `--at` and `--since` take, as git, `date` and people write them.
//!
//! A spelling is accepted if it has only one meaning. Nothing is guessed, because a wrong guess would restore
//! the wrong state.

use crate::{args::Flag, exit, failure::Failure};
use jiff::{
    Span, Timestamp, ZonedDateTime,
    civil::{Date, Time},
    fmt::strtime::BrokenDownTime,
    tz::TimeZone,
};

/// The spellings of a date. `01/02/2030` is absent, because countries read it differently.
const DATE_FORMATS: [&str; 6] = ["%Y-%m-%d", "%Y/%m/%d", "%d %b %Y", "%d %B %Y", "%b %d %Y", "%B %d %Y"];
/// The spellings of a time of day. The first that matches is taken, so the longer ones come first.
const CLOCK_FORMATS: [&str; 5] = ["%I:%M:%S%.f %p", "%I:%M %p", "%I %p", "%H:%M:%S%.f", "%H:%M"];

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum TimeError {
    #[error(
        "expected a time such as 2030-01-31T09:14:00Z, \"2030-01-31 10:14 +01:00\" or \"10m ago\", or a local time \
         such as \"2030-01-31 09:14\", \"yesterday 17:00\" or 09:14"
    )]
    Unrecognized,
    #[error("M can mean minutes or months; write m or mo")]
    CapitalM,
    #[error("a day has many states; add a time of day such as 00:00")]
    WholeDay,
    #[error("the name of a time zone can have several meanings; write UTC, or an offset such as +01:00")]
    ZoneName,
    #[error(
        "the clocks were changed then, so that time occurred twice or never; add an offset such as +01:00"
    )]
    ClockChange,
    #[error("it is later than now; add the date")]
    LaterToday,
    #[error("that time zone has another date than yours now; write the date, such as 2030-01-31")]
    OtherDate,
    #[error(
        "the time zone in TZ cannot be loaded; correct it, install tzdata, or add an offset such as +01:00"
    )]
    UnknownZone,
}

/// Parses `text`, the value of `flag`, as a moment. The time must not be in the future.
pub(crate) fn parse_flag(flag: &Flag, text: &str) -> Result<Timestamp, Failure> {
    parse_past(flag, text, parse)
}

/// As [`parse_flag`], for the start of a period that lasts until now. It may also be a day or a duration.
pub(crate) fn parse_start_flag(flag: &Flag, text: &str) -> Result<Timestamp, Failure> {
    parse_past(flag, text, parse_start)
}

/// Formats `time` in `zone`, to the second, in a form that [`parse_flag`] reads.
pub(crate) fn format(time: Timestamp, zone: &TimeZone) -> String {
    time.to_zoned_datetime(zone.clone()).strftime("%Y-%m-%dT%H:%M:%S%:z").to_string()
}

fn parse_past(
    flag: &Flag,
    text: &str,
    parse: fn(&str, &ZonedDateTime) -> Result<Timestamp, TimeError>,
) -> Result<Timestamp, Failure> {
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

/// Parses a moment. A time without an offset is in the zone of `now`.
fn parse(text: &str, now: &ZonedDateTime) -> Result<Timestamp, TimeError> {
    let text = lowercase(text.trim())?;
    match text.parse().ok().or_else(|| unix(&text)).or_else(|| relative(&text, now)) {
        Some(time) => Ok(time),
        None => day_and_clock(&text, now),
    }
}

/// Parses a moment, a day, which stands for its beginning, or a duration such as `2h`.
fn parse_start(text: &str, now: &ZonedDateTime) -> Result<Timestamp, TimeError> {
    let text = lowercase(text.trim())?;
    match parse(&text, now) {
        Err(TimeError::WholeDay) => {
            let day = date(&words(&text).join(" "), now.date()).ok_or(TimeError::Unrecognized)?;
            // Some countries change their clocks at midnight. The day then begins at its earliest moment.
            let midnight = local_zone(now)?.to_ambiguous_timestamp(day.to_datetime(Time::midnight()));
            midnight.compatible().map_err(|_| TimeError::Unrecognized)
        }
        // A mistyped time of day, such as `25:00:00`, would parse as a duration.
        Err(TimeError::Unrecognized) if !text.contains(':') => {
            before(&text, now).ok_or(TimeError::Unrecognized)
        }
        parsed => parsed,
    }
}

/// `text` in lower case, unless that would change its meaning: Grafana and systemd take `1M` for a month.
fn lowercase(text: &str) -> Result<String, TimeError> {
    let mut units = text.split(|character: char| !character.is_ascii_alphabetic());
    // In an ISO 8601 duration such as `PT5M`, the position decides.
    if !text.starts_with('P') && units.any(|unit| unit == "M") {
        return Err(TimeError::CapitalM);
    }
    Ok(text.to_ascii_lowercase())
}

/// Seconds since 1970, as `date +%s` prints them. git may put `@` before them, and an offset after them, which
/// does not change the moment. Shorter numbers are more likely revisions.
fn unix(text: &str) -> Option<Timestamp> {
    let text = text.strip_prefix('@').unwrap_or(text);
    let time = Timestamp::strptime("%s%.f", text).or_else(|_| Timestamp::strptime("%s %z", text));
    time.ok().filter(|time| time.as_second() >= 1_000_000_000)
}

/// `now`, `10m ago`, `1 hour 30 minutes ago`, or git's `10.minutes.ago`.
fn relative(text: &str, now: &ZonedDateTime) -> Option<Timestamp> {
    if text == "now" {
        return Some(now.timestamp());
    }
    match text.strip_suffix(".ago") {
        Some(dotted) => before(&dotted.replace('.', " "), now),
        None => before(text.strip_suffix(" ago")?, now),
    }
}

/// The moment that lies `duration` before `now`.
fn before(duration: &str, now: &ZonedDateTime) -> Option<Timestamp> {
    let span: Span = duration.parse().ok()?;
    Some(now.checked_sub(span.abs()).ok()?.timestamp())
}

/// A time of day, after an optional day and before an optional zone. git and `date` put the year after the
/// time of day, and people may put `today` or `yesterday` there.
fn day_and_clock(text: &str, now: &ZonedDateTime) -> Result<Timestamp, TimeError> {
    let words = words(text);
    let found = (0..words.len()).find_map(|at| Some((at, clock(&words[at..].join(" "))?)));
    let Some((at, (time, rest))) = found else {
        let is_day = date(&words.join(" "), now.date()).is_some();
        return Err(if is_day { TimeError::WholeDay } else { TimeError::Unrecognized });
    };
    let is_year = |word: &str| word.len() == 4 && word.bytes().all(|byte| byte.is_ascii_digit());
    let (day_words, zone_words): (Vec<&str>, Vec<&str>) =
        rest.split_whitespace().partition(|&word| is_year(word) || matches!(word, "today" | "yesterday"));
    let day = [&words[..at], &day_words[..]].concat().join(" ");
    let date = if day.is_empty() { Some(now.date()) } else { date(&day, now.date()) };
    let date = date.ok_or(TimeError::Unrecognized)?;
    let zone = zone(&zone_words, now)?;
    let depends_on_today = matches!(day.as_str(), "" | "today" | "yesterday");
    if depends_on_today && zone.to_datetime(now.timestamp()).date() != now.date() {
        return Err(TimeError::OtherDate);
    }
    let moment = zone.to_ambiguous_timestamp(date.to_datetime(time)).unambiguous();
    let moment = moment.map_err(|_| TimeError::ClockChange)?;
    if day.is_empty() && moment > now.timestamp() { Err(TimeError::LaterToday) } else { Ok(moment) }
}

/// The words of `text`, without the comma, `at` or `t` that may separate the parts of a time.
fn words(text: &str) -> Vec<&str> {
    let mut words = Vec::new();
    for word in text.split_whitespace().map(|word| word.trim_end_matches(',')).filter(|word| *word != "at") {
        match word.split_once('t') {
            Some((day, time)) if day.ends_with(|last: char| last.is_ascii_digit()) => {
                words.extend([day, time])
            }
            _ => words.push(word),
        }
    }
    words
}

/// The time of day with which `text` begins, and the rest of `text`.
fn clock(text: &str) -> Option<(Time, String)> {
    let (parsed, length) =
        CLOCK_FORMATS.iter().find_map(|format| BrokenDownTime::parse_prefix(format, text).ok())?;
    Some((parsed.to_time().ok()?, text.get(length..)?.to_owned()))
}

/// `today`, `yesterday` or a date. A weekday before a date must agree with it.
fn date(text: &str, today: Date) -> Option<Date> {
    match text {
        "today" => Some(today),
        "yesterday" => today.yesterday().ok(),
        _ => ["", "%a ", "%A "]
            .iter()
            .flat_map(|weekday| DATE_FORMATS.map(|format| format!("{weekday}{format}")))
            .filter_map(|format| Date::strptime(format, text).ok())
            // `%Y` would also take a year of two digits.
            .find(|date| date.year() >= 1970),
    }
}

/// The zone that the words after a time of day give.
fn zone(words: &[&str], now: &ZonedDateTime) -> Result<TimeZone, TimeError> {
    let is_name =
        |word: &str| (3..=5).contains(&word.len()) && word.bytes().all(|byte| byte.is_ascii_alphabetic());
    match *words {
        [] => local_zone(now),
        ["z" | "utc" | "gmt"] => Ok(TimeZone::UTC),
        [name] if is_name(name) => Err(TimeError::ZoneName),
        [offset] => fixed_zone(offset),
        // Go prints the zone's name after its offset.
        [offset, name] if is_name(name) => fixed_zone(offset),
        _ => Err(TimeError::Unrecognized),
    }
}

/// The zone of an offset such as `+0100`, `+01:00` or `+01`.
fn fixed_zone(offset: &str) -> Result<TimeZone, TimeError> {
    let parsed = BrokenDownTime::parse("%z", offset).or_else(|_| BrokenDownTime::parse("%:::z", offset));
    parsed.ok().and_then(|parsed| parsed.offset()).map(TimeZone::fixed).ok_or(TimeError::Unrecognized)
}

fn local_zone(now: &ZonedDateTime) -> Result<TimeZone, TimeError> {
    if now.time_zone().is_unknown() { Err(TimeError::UnknownZone) } else { Ok(now.time_zone().clone()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A Thursday, at 12:00 in central Europe.
    fn now() -> ZonedDateTime {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        "2030-01-31T11:00:00Z".parse::<Timestamp>().unwrap().to_zoned_datetime(zone)
    }

    fn parsed(text: &str) -> Result<String, TimeError> {
        parse(text, &now()).map(|time| time.to_string())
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
    fn parses_times_as_tools_and_people_write_them() {
        let git = "2030-01-31 04:14:00 -0500|Thu Jan 31 14:44:00 2030 +0530|Thu, 31 Jan 2030 10:14:00 +0100|\
            Thu Jan 31 10:14:00 2030|1896081240 +0100|@1896081240|106.minutes.ago|1 hour, 46 minutes ago";
        let tools = "Thu Jan 31 09:14:00 UTC 2030|Thu Jan 31 09:14:00 AM UTC 2030|Thu, 31 Jan 2030 09:14:00 GMT|\
            2030-01-31 10:14:00 +0100 CET|2030/01/31 10:14:00|Thu 2030-01-31 09:14:00 UTC|2030-01-31 11:14:00 +02";
        let people = "2030-01-31 10:14 +01:00|2030-01-31 09:14 utc|today 10:14|Today at 10:14am|9:14Z|\
            today 9:14 UTC|January 31, 2030 10:14|Thursday, 31 January 2030, 10:14";
        for text in [git, tools, people].into_iter().flat_map(|spellings| spellings.split('|')) {
            assert_eq!(parsed(text).as_deref(), Ok("2030-01-31T09:14:00Z"), "{text}");
        }
        assert_eq!(parsed("yesterday 5pm").as_deref(), Ok("2030-01-30T16:00:00Z"));
        assert_eq!(parsed("5pm yesterday").as_deref(), Ok("2030-01-30T16:00:00Z"));
        assert_eq!(parsed("12:30 AM").as_deref(), Ok("2030-01-30T23:30:00Z"));
        assert_eq!(parsed("2029-10-28 02:30 +01:00").as_deref(), Ok("2029-10-28T01:30:00Z"));
        assert_eq!(parsed("now").as_deref(), Ok("2030-01-31T11:00:00Z"));
    }

    #[test]
    fn a_period_may_start_with_a_day_or_a_duration() {
        for text in ["yesterday", "2030-01-30", "30 Jan 2030", "36h", "36 hours ago", "yesterday 0:00"] {
            assert_eq!(parse_start(text, &now()).unwrap().to_string(), "2030-01-29T23:00:00Z", "{text}");
        }
        assert_eq!(parse_start("25:00:00", &now()), Err(TimeError::Unrecognized));
    }

    #[test]
    fn no_part_of_a_time_is_ignored_or_guessed() {
        let spellings = "|soon|4711|10m|1896081240000|30-01-31 9:00|2030-02-30 9:00|2030-01-31 25:00|9:00 10:00|é:é|\
            01/02/2030 10:00|Friday 9:00|Fri Jan 31 10:14:00 2030|Jan 31 10:14|13:00 pm|10:145|10:14 2030|\
            2030-01-31 10:00 UTC+1|2030-01-31 10:00[Asia/Tokyo]|2030-01-31 10:00 0100|1.5.hours.ago";
        for text in spellings.split('|') {
            assert_eq!(parsed(text), Err(TimeError::Unrecognized), "{text}");
        }
        assert_eq!(parsed("2030-01-31 10:00 CST"), Err(TimeError::ZoneName));
        assert_eq!(parsed("Thu, 31 Jan 2030 10:14:00 CET"), Err(TimeError::ZoneName));
        assert_eq!(parsed("1M ago"), Err(TimeError::CapitalM));
        assert_eq!(parse_start("1M", &now()), Err(TimeError::CapitalM));
        assert_eq!(parsed("yesterday"), Err(TimeError::WholeDay));
        assert_eq!(parsed("yesterday 9:00 +14:00"), Err(TimeError::OtherDate));
        assert_eq!(parsed("2029-10-28 02:30"), Err(TimeError::ClockChange));
        assert_eq!(parsed("2029-03-25 02:30"), Err(TimeError::ClockChange));
        assert_eq!(parsed("23:00"), Err(TimeError::LaterToday));
    }
}
