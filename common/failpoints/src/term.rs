//! What a failure point does.

use std::time::Duration;

#[derive(Clone)]
pub(crate) enum Term {
    Panic,
    /// Blocks until the point is removed or set to something else.
    Pause,
    Sleep(Duration),
    Return(String),
}

impl Term {
    /// Reads `panic`, `pause`, `off`, `return("text")`, `sleep("1s")`, or `sleep(100)` in milliseconds.
    pub(crate) fn parse(text: &str) -> Option<Term> {
        if let Some(quoted) = text.strip_prefix("return(\"") {
            return Some(Term::Return(quoted.strip_suffix("\")")?.to_owned()));
        }
        match text {
            "panic" | "panic()" => Some(Term::Panic),
            "pause" => Some(Term::Pause),
            "off" => Some(Term::Sleep(Duration::ZERO)),
            _ => duration(text.strip_prefix("sleep(")?.strip_suffix(')')?).map(Term::Sleep),
        }
    }
}

fn duration(text: &str) -> Option<Duration> {
    let Some(quoted) = text.strip_prefix('"') else { return text.parse().ok().map(Duration::from_millis) };
    Some(oxetcd_gotext::duration::GoDuration::from_bytes(quoted.strip_suffix('"')?.as_bytes()).ok()?.wait())
}
