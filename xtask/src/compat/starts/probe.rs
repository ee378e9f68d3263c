//! An HTTP request that checks the effect of a server's settings.

use super::run::Hosts;
use anyhow::{Context, Result, bail};
use oxetcd_testkit::http;
use regex::Regex;
use std::{io::Read, net::SocketAddr, time::Duration};

/// The response timeout.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A request.
#[derive(Clone, Debug)]
pub(super) struct Probe {
    method: String,
    /// `client`, `peer` or `metrics`.
    place: String,
    path: String,
    body: String,
}

impl Probe {
    /// Reads `METHOD WHERE /PATH [BODY]`.
    pub(super) fn parse(text: &str) -> Result<Probe> {
        let mut words = text.splitn(4, ' ').map(str::to_owned);
        let (Some(method), Some(place), Some(path)) = (words.next(), words.next(), words.next()) else {
            bail!("{text:?} is not METHOD WHERE /PATH");
        };
        if !["client", "peer", "metrics"].contains(&place.as_str()) || !path.starts_with('/') {
            bail!("{text:?} is not METHOD client|peer|metrics /PATH");
        }
        Ok(Probe { method, place, path, body: words.next().unwrap_or_default() })
    }

    /// A request for the member list.
    pub(super) fn members() -> Probe {
        Probe {
            method: "POST".to_owned(),
            place: "client".to_owned(),
            path: "/v3/cluster/member/list".to_owned(),
            body: "{}".to_owned(),
        }
    }

    /// Sends the request. Returns the status, the first 300 characters of the body and, for a cross-origin
    /// request, the allowed origin.
    pub(super) fn ask(&self, hosts: &Hosts) -> String {
        let Probe { method, path, body, .. } = self;
        let shown = match exchange(hosts.address(&self.place), method, path, body) {
            Ok(answer) => normalise(&hosts.hide(&answer)),
            // A reset and a refused connection both count as no response.
            Err(_) => NO_ANSWER.to_owned(),
        };
        format!("{method} {path}: {shown}")
    }
}

/// The result of [`Probe::ask`] when there is no response.
pub(super) const NO_ANSWER: &str = "no answer";

/// Whether a server at `address` responds at all.
pub(super) fn answers(address: SocketAddr) -> bool {
    exchange(address, "GET", "/health", "").is_ok_and(|answer| answer.contains(" 200 "))
}

/// A path that ends in `?from=ORIGIN` is requested as by a page of that origin. Only such a page reads the
/// response's CORS header, so it is dropped otherwise.
fn exchange(address: SocketAddr, method: &str, path: &str, body: &str) -> Result<String> {
    let origin = Vec::from_iter(path.split_once("?from=").map(|(_, origin)| ("Origin", origin)));
    let mut stream = http::open(&address.to_string(), (method, path), &origin, body, TIMEOUT)?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).context("a binary response, or a timeout")?;
    if answer.is_empty() {
        bail!("no answer");
    }
    Ok(if origin.is_empty() { answer.replacen("Access-Control-Allow-Origin: *\r\n", "", 1) } else { answer })
}

/// The parts of a response that can be compared between servers.
fn normalise(answer: &str) -> String {
    let (head, body) = answer.split_once("\r\n\r\n").unwrap_or((answer, ""));
    let status = head.lines().next().and_then(|line| line.split(' ').nth(1)).unwrap_or("?");
    let header = |name: &str| {
        let line = head.lines().find(|line| line.to_ascii_lowercase().starts_with(name));
        line.and_then(|line| line.split_once(':')).map_or(String::new(), |(_, value)| value.trim().to_owned())
    };
    let allowed = header("access-control-allow-origin");
    // Whitespace in JSON varies between releases.
    let json = serde_json::from_str::<serde_json::Value>(body);
    let body = json.map_or_else(|_| body.trim().to_owned(), |value| value.to_string());
    // Each server has its own message for a rejected `Host`.
    let body = if status == "421" { String::new() } else { without_ids(&body) };
    let body: String = body.chars().take(300).collect();
    format!("{status} origin={allowed:?} {body}")
}

/// Replaces long runs of digits by `ID`.
fn without_ids(text: &str) -> String {
    Regex::new("[0-9]{13,}").expect("the pattern is a constant").replace_all(text, "ID").into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_are_normalised() {
        let answer = "HTTP/1.1 200 OK\r\nDate: now\r\nAccess-Control-Allow-Origin: *\r\n\r\n{\"id\": 1234567890123, \"n\":\"5\"}\n";
        assert_eq!(normalise(answer), r#"200 origin="*" {"id":ID,"n":"5"}"#);
        assert_eq!(normalise("HTTP/1.1 421 Misdirected\r\n\r\nwhy"), r#"421 origin="" "#);
    }
}
