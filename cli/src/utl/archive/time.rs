//! Times as people type them, or copy them from logs and other programs.

use jiff::{
    Span, Timestamp, ZonedDateTime,
    civil::{Date, DateTime, Time},
    fmt::{rfc2822, strtime},
    tz::{Offset, TimeZone},
};

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum TimeError {
    #[error("expected a time such as 2030-01-31T09:14:00Z, \"2030-01-31 09:14\", 09:14 or \"10m ago\"")]
    Unrecognized,
    #[error("day and month could be swapped; write the date as YYYY-MM-DD")]
    DayAndMonth,
    #[error(
        "{0:?} is not a known time zone; write UTC, an offset such as +01:00, or a name such as Europe/Berlin"
    )]
    Zone(String),
    #[error(
        "the clocks were changed then, so that time occurred twice or never; add an offset such as +01:00"
    )]
    ClockChange,
    #[error("it is later than now; add the date")]
    LaterToday,
    #[error("a weekday needs its date; write the date as YYYY-MM-DD")]
    WeekdayAlone,
    #[error("{0:?} contradicts the rest of it")]
    Contradiction(String),
}

const DATES: [&str; 7] = ["%Y-%m-%d", "%Y/%m/%d", "%Y.%m.%d", "%Y%m%d", "%d.%m.%Y", "%d/%m/%Y", "%m/%d/%Y"];
/// For the words of a date with the name of its month.
const NAMED_DATES: [&str; 6] = ["%b %d %Y", "%B %d %Y", "%d %b %Y", "%d %B %Y", "%d-%b-%Y", "%Y %b %d"];
const TWELVE_HOURS: [&str; 3] = ["%I:%M:%S%.f%p", "%I:%M%p", "%I%p"];
const WEEKDAYS: [&str; 7] = ["MONDAY", "TUESDAY", "WEDNESDAY", "THURSDAY", "FRIDAY", "SATURDAY", "SUNDAY"];

/// Parses `text`. Without a zone it is in that of `now`, and without a time of day it is midnight.
pub(super) fn parse(text: &str, now: &ZonedDateTime) -> Result<Timestamp, TimeError> {
    let text = text.replace(['\u{2010}', '\u{2011}', '\u{2013}', '\u{2212}'], "-");
    let text = text.trim().trim_matches(['"', '\'']).split_whitespace().collect::<Vec<_>>().join(" ");
    let exact = text.parse().ok().or_else(|| email_date(&text));
    match exact.or_else(|| unix(&text)).or_else(|| relative(&text.to_lowercase(), now)) {
        Some(time) => Ok(time),
        None => civil(&text, now),
    }
}

/// An RFC 2822 date with an offset, or in UTC. That format's other zones are left to [`zone`], because its
/// parser takes unknown abbreviations for UTC, and ambiguous ones for American.
fn email_date(text: &str) -> Option<Timestamp> {
    let before_comment = text.split('(').next()?;
    let zone = before_comment.split_whitespace().next_back()?;
    let is_exact =
        zone.starts_with(['+', '-']) || is_utc(zone) || ["UT", "Z"].contains(&&*zone.to_uppercase());
    Some(rfc2822::parse(text).ok().filter(|_| is_exact)?.timestamp())
}

/// Unix time in seconds, milliseconds, microseconds or nanoseconds, told apart by the number of digits.
fn unix(text: &str) -> Option<Timestamp> {
    let text = text.trim_start_matches('@');
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let is_number = [10, 13, 16, 19].contains(&whole.len())
        && text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    let nanoseconds = format!("{:0<19.19}", [whole, fraction].concat());
    Timestamp::from_nanosecond(nanoseconds.parse().ok().filter(|_| is_number)?).ok()
}

/// `now`, `10m ago`, `-1h30m` or `now-2 days`.
fn relative(text: &str, now: &ZonedDateTime) -> Option<Timestamp> {
    let rest = text.strip_prefix("now").unwrap_or(text).trim_start();
    let span = match text {
        "now" => Span::new(),
        _ => rest.strip_prefix('-').or(rest.strip_suffix(" ago"))?.trim().parse().ok()?,
    };
    Some(now.checked_sub(span.abs()).ok()?.timestamp())
}

/// A date, a time of day and a zone, each optional, in any order.
fn civil(text: &str, now: &ZonedDateTime) -> Result<Timestamp, TimeError> {
    let mut date = Vec::new();
    let mut time = None;
    let mut zones = Vec::new();
    let mut weekdays = Vec::new();
    for word in words(text) {
        let upper = word.to_uppercase();
        let has_digit = word.contains(|letter: char| letter.is_ascii_digit());
        let is_month = ["%b", "%B"].iter().any(|format| strtime::parse(format, &word).is_ok());
        let short = upper.trim_end_matches('.');
        // Go appends its monotonic clock as `m=+0.5`.
        if upper == "AT" || upper.strip_prefix("M=").is_some_and(|seconds| seconds.parse::<f64>().is_ok()) {
            continue;
        } else if let Some(at) = WEEKDAYS.iter().position(|day| short.len() >= 3 && day.starts_with(short)) {
            weekdays.push((at, word));
        } else if word.starts_with(|first: char| first.is_ascii_digit())
            && (word.contains(':') || upper.ends_with('M'))
        {
            if time.replace(time_of_day(&upper)?).is_some() {
                return Err(TimeError::Unrecognized);
            }
        } else if word.starts_with(['+', '-'])
            || !(has_digit || is_month || ["TODAY", "YESTERDAY"].contains(&&*upper))
        {
            zones.push(word);
        } else {
            date.push(upper);
        }
    }
    if date.is_empty() && !weekdays.is_empty() {
        return Err(TimeError::WeekdayAlone);
    }
    if date.is_empty() && time.is_none() {
        return Err(TimeError::Unrecognized);
    }
    // `UTC+2` is one zone.
    if matches!(&zones[..], [utc, offset] if is_utc(utc) && offset.starts_with(['+', '-'])) {
        zones.remove(0);
    }
    let date = date.join(" ");
    let time = time.unwrap_or(Time::MIN);
    let local = day(&date, now.date())?.to_datetime(time);
    let zone = |name: &str| zone(name, now.time_zone(), local);
    let chosen = match zones.iter().find(|zone| zone.starts_with(['+', '-'])).or(zones.last()) {
        Some(name) => zone(name).ok_or_else(|| TimeError::Zone(name.clone()))?,
        None => now.time_zone().clone(),
    };
    let day = day(&date, now.with_time_zone(chosen.clone()).date())?;
    let found = chosen.to_ambiguous_timestamp(day.to_datetime(time)).unambiguous();
    let found = found.map_err(|_| TimeError::ClockChange)?;
    if let Some((_, word)) =
        weekdays.into_iter().find(|(at, _)| *at as i8 != day.weekday().to_monday_zero_offset())
    {
        return Err(TimeError::Contradiction(word));
    }
    for (at, name) in zones.iter().enumerate() {
        match zone(name) {
            Some(other) if other.to_offset(found) == chosen.to_offset(found) => {}
            Some(_) => return Err(TimeError::Contradiction(name.clone())),
            // Go prints an offset and then its abbreviation.
            None if at == 1 && zones[0].starts_with(['+', '-']) && is_abbreviation(name) => {}
            None => return Err(TimeError::Zone(name.clone())),
        }
    }
    if date.is_empty() && found > now.timestamp() { Err(TimeError::LaterToday) } else { Ok(found) }
}

fn is_utc(word: &str) -> bool {
    ["UTC", "GMT"].contains(&&*word.to_uppercase())
}

/// Whether a word looks like the abbreviation of a time zone.
fn is_abbreviation(word: &str) -> bool {
    let is_regular = word.ends_with('T') && word.bytes().all(|letter| letter.is_ascii_uppercase());
    is_regular && (3..=4).contains(&word.len()) && !["LAST", "NEXT", "PAST"].contains(&word)
        || ["MSK", "WIB", "WITA", "ChST"].contains(&word)
}

/// Splits at spaces, and where a date, a time and a zone are joined. Joins AM and PM to their time.
fn words(text: &str) -> Vec<String> {
    let mut words = Vec::<String>::new();
    let mut word = String::new();
    let mut letters = text.chars().peekable();
    while let Some(letter) = letters.next() {
        let after_digit = word.ends_with(|last: char| last.is_ascii_digit());
        let before_digit = letters.peek().is_some_and(char::is_ascii_digit);
        match letter {
            ',' if word.contains(':') && before_digit => word.push('.'),
            ' ' | ',' => words.push(std::mem::take(&mut word)),
            'T' | 't' | '_' if after_digit && before_digit => words.push(std::mem::take(&mut word)),
            '+' | '-' | 'Z' | 'z' | 'U' | 'u' if word.contains(':') || is_utc(&word) => {
                words.push(std::mem::replace(&mut word, letter.into()));
            }
            _ => word.push(letter),
        }
    }
    let mut joined: Vec<String> = Vec::new();
    for word in words.into_iter().chain([word]).filter(|word| !word.is_empty()) {
        match joined.last_mut() {
            Some(last) if ["AM", "PM"].contains(&&*word.to_uppercase()) => last.push_str(&word),
            _ => joined.push(word),
        }
    }
    joined
}

fn time_of_day(word: &str) -> Result<Time, TimeError> {
    let formats = ["%H:%M:%S%.f", "%H:%M"].into_iter().chain(TWELVE_HOURS);
    formats.into_iter().find_map(|format| Time::strptime(format, word).ok()).ok_or(TimeError::Unrecognized)
}

fn day(text: &str, today: Date) -> Result<Date, TimeError> {
    match text {
        "" | "TODAY" => return Ok(today),
        "YESTERDAY" => return today.yesterday().map_err(|_| TimeError::Unrecognized),
        _ => {}
    }
    let dates = DATES.into_iter().chain(NAMED_DATES).filter_map(|format| Date::strptime(format, text).ok());
    // `%Y` also takes the day of a date with a two-digit year.
    let mut dates = dates.filter(|date| date.year() >= 1970);
    let first = dates.next().ok_or(TimeError::Unrecognized)?;
    if dates.all(|other| other == first) { Ok(first) } else { Err(TimeError::DayAndMonth) }
}

/// Abbreviations other than UTC are ambiguous, so only that of the zone `here` is accepted, as its clocks
/// show `local`.
fn zone(name: &str, here: &TimeZone, local: DateTime) -> Option<TimeZone> {
    if let Some(digits) = name.strip_prefix(['+', '-']) {
        let (hours, minutes) = digits
            .split_once(':')
            .or(digits.split_at_checked(2).filter(|_| digits.len() == 4))
            .unwrap_or((digits, "0"));
        let seconds =
            i32::from(hours.parse::<u8>().ok()?) * 3600 + i32::from(minutes.parse::<u8>().ok()?) * 60;
        return Offset::from_seconds(if name.starts_with('-') { -seconds } else { seconds })
            .ok()
            .map(TimeZone::fixed);
    }
    if is_utc(name) || name.eq_ignore_ascii_case("Z") {
        return Some(TimeZone::UTC);
    }
    if name.contains('/') {
        return TimeZone::get(name).ok();
    }
    // The two differ where the clocks were changed.
    let readings = [here.to_ambiguous_timestamp(local).earlier(), here.to_ambiguous_timestamp(local).later()];
    let mut readings = readings.into_iter().flatten().map(|time| time.to_zoned_datetime(here.clone()));
    let reading = readings.find(|time| time.strftime("%Z").to_string().eq_ignore_ascii_case(name))?;
    Some(TimeZone::fixed(reading.offset()))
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
    fn parses_many_time_formats() {
        let spellings = "2030-01-31T09:14:00Z|2030-01-31t09:14z| '2030-01-31 09:14:00 UTC' |2030-01-31T10:14:00+01:00|\
            2030-01-31 04:14 -0500|2030-01-31 10:14|2030-01-31T10:14:00|2030-01-31\u{a0}10:14:00,000|2030/1/31 10:14|\
            31.01.2030 10:14|1/31/2030 10:14 AM|31/01/2030, 10:14:00|Thu Jan 31 09:14:00 UTC 2030|Jan 31, 2030 at 9:14am utc|\
            Thu, 31 Jan 2030 09:14:00 GMT|31 January 2030 10:14 CET|2030-01-31 12:14:00 +0300 MSK m=+0.5|20300131T091400Z|\
            2030-01-31 11:14 UTC+2|2030-01-31_09:14:00Z|10:14|9:14Z|today 10:14|1896081240|@1896081240.0|1896081240000|\
            106m ago|1 hour 46 minutes ago|-1h46m|now-106m";
        for text in spellings.split('|') {
            assert_eq!(parsed(text).as_deref(), Ok("2030-01-31T09:14:00Z"), "{text}");
        }
        assert_eq!(parsed("yesterday 9:30:01.25 PM").as_deref(), Ok("2030-01-30T20:30:01.25Z"));
        assert_eq!(parsed("2029-07-01").as_deref(), Ok("2029-06-30T22:00:00Z"));
    }

    #[test]
    fn contradictory_or_unknown_words_are_errors() {
        assert_eq!(parsed("Thursday, 2030-01-31 10:14").as_deref(), Ok("2030-01-31T09:14:00Z"));
        assert_eq!(parsed("Friday 9:00"), Err(TimeError::WeekdayAlone));
        for (text, word) in [
            ("Fri 2030-01-31 9:00", "Fri"),
            ("monday yesterday 9:00", "monday"),
            ("9:00 +0300 UTC", "UTC"),
            ("9:00 +01:00 +02:00", "+02:00"),
        ] {
            assert_eq!(parsed(text), Err(TimeError::Contradiction(word.to_owned())));
        }
        for text in [
            "month 9:00",
            "sunset 2030-01-27",
            "last 9:00 UTC",
            "9:00 +0100 tomorrow",
            "before 9:00Z",
            "9:00 m=x",
        ] {
            assert!(parsed(text).is_err(), "{text}");
        }
    }

    #[test]
    fn no_format_guesses_a_zone() {
        for date in ["Thu, 31 Jan 2030", "31 Jan 2030", "31 January 2030", "2030-01-31"] {
            for time in ["10:14 CET", "10:14:00 cet", "10:14 +0100", "09:14 GMT", "10:14 AM"] {
                assert_eq!(
                    parsed(&format!("{date} {time}")).as_deref(),
                    Ok("2030-01-31T09:14:00Z"),
                    "{date} {time}"
                );
            }
            for zone in ["CST", "EST", "IST", "CEST", "XYZ", "A"] {
                assert_eq!(parsed(&format!("{date} 10:14 {zone}")), Err(TimeError::Zone(zone.to_owned())));
            }
        }
        assert_eq!(parsed("31 Jan 30 10:14 +0100 (CET)").as_deref(), Ok("2030-01-31T09:14:00Z"));
        assert!(parsed("31 Jan 30 10:14 JST (Tokyo)").is_err());
    }

    #[test]
    fn the_local_abbreviation_is_that_of_the_time_itself() {
        assert_eq!(parsed("2029-07-01 12:00 CEST").as_deref(), Ok("2029-07-01T10:00:00Z"));
        assert_eq!(parsed("2029-07-01 12:00 CET"), Err(TimeError::Zone("CET".to_owned())));
        assert_eq!(parsed("2029-10-28 02:30 CEST").as_deref(), Ok("2029-10-28T00:30:00Z"));
        assert_eq!(parsed("2029-10-28 02:30 CET").as_deref(), Ok("2029-10-28T01:30:00Z"));
    }

    #[test]
    fn ambiguous_times_are_errors() {
        assert_eq!(parsed("01/02/2030 10:00"), Err(TimeError::DayAndMonth));
        assert_eq!(parsed("2030-01-31 10:00 CST"), Err(TimeError::Zone("CST".to_owned())));
        assert_eq!(parsed("2029-10-28 02:30"), Err(TimeError::ClockChange));
        assert_eq!(parsed("2029-03-25 02:30"), Err(TimeError::ClockChange));
        assert_eq!(parsed("23:00"), Err(TimeError::LaterToday));
        for text in
            ["", "soon", "4711", "30-01-31", "2030-02-30", "10m", "2030-01-31 25:00", "9:00 10:00", "é:é"]
        {
            assert_eq!(parsed(text), Err(TimeError::Unrecognized), "{text}");
        }
    }
}
