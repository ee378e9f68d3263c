//! The check and the output of `cluster-health`, for both API versions.

use crate::{args::Failure, exit, interrupt::exit_on_interrupt, print::Output};
use bytes::Bytes;
use std::{fmt::Display, time::Duration};

/// How long `--forever` pauses.
const PAUSE: Duration = Duration::from_secs(10);

/// A member to check.
pub(crate) struct MemberHealth {
    /// Its id in hexadecimal.
    pub(crate) id: String,
    /// Its client URLs.
    pub(crate) client_urls: Vec<String>,
}

/// Checks all members, once or forever, and prints the results. `check` fetches `/health` from a URL.
///
/// # Errors
/// When it checks once, and not all are healthy.
pub(crate) async fn check_cluster<E: Display>(
    members: &[MemberHealth],
    forever: bool,
    out: &Output,
    check: impl AsyncFn(&str) -> Result<Bytes, E>,
) -> Result<(), Failure> {
    // Listen before printing the first line: a user who has seen it may press ^C.
    if forever {
        exit_on_interrupt()?;
    }
    loop {
        let mut healthy = 0;
        for member in members {
            healthy += usize::from(is_healthy(member, out, &check).await);
        }
        out.line(match healthy {
            all if all == members.len() => "cluster is healthy",
            0 => "cluster is unavailable",
            _ => "cluster is degraded",
        });
        if !forever {
            let all = healthy == members.len();
            return if all { Ok(()) } else { Err(Failure::silent(exit::INTERRUPTED)) };
        }
        out.line("\nnext check after 10 second...\n");
        out.flush();
        tokio::time::sleep(PAUSE).await;
    }
}

async fn is_healthy<E: Display>(
    member: &MemberHealth,
    out: &Output,
    check: &impl AsyncFn(&str) -> Result<Bytes, E>,
) -> bool {
    let id = &member.id;
    if member.client_urls.is_empty() {
        out.line(format_args!("member {id} is unreachable: no available published client urls"));
        return false;
    }
    for url in &member.client_urls {
        let problem = match check(url).await {
            Err(why) => format!("Get \"{url}/health\": {why}"),
            Ok(page) => match parse_health(&page) {
                Ok(true) => {
                    out.line(format_args!("member {id} is healthy: got healthy result from {url}"));
                    return true;
                }
                Ok(false) => {
                    out.line(format_args!("member {id} is unhealthy: got unhealthy result from {url}"));
                    return false;
                }
                Err(error) => error.to_string(),
            },
        };
        out.line(format_args!("failed to check the health of member {id} on {url}: {problem}"));
    }
    out.line(format_args!(
        "member {id} is unreachable: [{}] are all unreachable",
        member.client_urls.join(" ")
    ));
    false
}

/// Parses the body of `/health`. Depending on the release, `health` is a string or a boolean.
fn parse_health(page: &[u8]) -> serde_json::Result<bool> {
    let page: serde_json::Value = serde_json::from_slice(page)?;
    Ok(match &page["health"] {
        serde_json::Value::String(word) => word == "true",
        serde_json::Value::Bool(verdict) => *verdict,
        _ => false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn judged(pages: &[(&str, &str)]) -> (Result<(), Failure>, String) {
        let member = |(id, _): &(&str, &str)| MemberHealth {
            id: (*id).to_owned(),
            client_urls: vec![format!("http://{id}")],
        };
        let members: Vec<_> = pages.iter().map(member).collect();
        let out = Output::memory();
        let check = async |url: &str| {
            let page = pages.iter().find(|(id, _)| url.ends_with(id)).map(|(_, page)| *page);
            page.filter(|page| !page.is_empty())
                .map(|page| Bytes::copy_from_slice(page.as_bytes()))
                .ok_or("refused")
        };
        let verdict = check_cluster(&members, false, &out, check).await;
        (verdict, String::from_utf8(out.contents()).expect("is text"))
    }

    #[tokio::test]
    async fn the_cluster_is_as_healthy_as_its_members() {
        const WELL: &str = r#"{"health":"true","reason":""}"#;
        let (verdict, said) = judged(&[("a", WELL), ("b", r#"{"health":true}"#)]).await;
        assert_eq!(verdict, Ok(()));
        assert!(
            said.ends_with("member b is healthy: got healthy result from http://b\ncluster is healthy\n")
        );
        let (verdict, said) = judged(&[("a", WELL), ("b", r#"{"health":"false"}"#)]).await;
        assert_eq!(verdict, Err(Failure::silent(5)));
        assert!(said.ends_with("got unhealthy result from http://b\ncluster is degraded\n"), "{said}");
        let (_, said) = judged(&[("a", "")]).await;
        assert!(said.ends_with("[http://a] are all unreachable\ncluster is unavailable\n"), "{said}");
    }
}
