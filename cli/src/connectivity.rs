//! Which members a command cannot reach, and why.
//!
//! Calls wait for a connection, so they report only a timeout. The clients know why they cannot connect. That
//! cause is added to the command's last message, and shown on a terminal while the command waits.

use crate::print::Window;
use oxetcd_client::{Client, Config, Error};
use oxetcd_gotext::hint;
use std::{
    collections::BTreeMap,
    io,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

const TIMED_OUT: &str = "context deadline exceeded";
const INTERVAL: Duration = Duration::from_millis(400);

/// The latest client of this process for each list of endpoints.
fn clients() -> MutexGuard<'static, BTreeMap<Vec<String>, Client>> {
    static CLIENTS: Mutex<BTreeMap<Vec<String>, Client>> = Mutex::new(BTreeMap::new());
    CLIENTS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// [`Client::connect`], registering the client so that its connection errors are reported.
pub(crate) async fn connect(mut config: Config) -> Result<Client, Error> {
    let mut connecting = std::pin::pin!(Client::connect(config.clone()));
    let client = match tokio::time::timeout(INTERVAL, &mut connecting).await {
        Ok(client) => client?,
        Err(_) => {
            // A hanging login yields no client to inspect; one without credentials hits the same connection
            // error.
            config.credentials = None;
            let probe = Client::connect(config).await?;
            observe(&probe);
            tokio::spawn(async move {
                while probe.ready().await.is_err() {
                    tokio::time::sleep(INTERVAL).await;
                }
            });
            connecting.await?
        }
    };
    observe(&client);
    Ok(client)
}

fn observe(client: &Client) {
    let mut clients = clients();
    if clients.is_empty() && (hint::is_enabled() || Window::of(io::stderr()).is_some()) {
        tokio::spawn(report_to_terminal());
    }
    clients.insert(client.endpoints(), client.clone());
}

async fn report_to_terminal() {
    let mut reported = false;
    loop {
        tokio::time::sleep(INTERVAL).await;
        let failures = failures();
        if let (Some(failures), false) = (&failures, reported) {
            errln!("\rcannot reach {failures}; still trying");
        }
        reported = failures.is_some();
    }
}

/// Adds addresses and causes to a message that ends with a timeout.
pub(crate) fn with_cause(message: String) -> String {
    match failures().filter(|_| message.ends_with(TIMED_OUT)) {
        Some(failures) => format!("{message}: {failures}"),
        None => message,
    }
}

/// The members that cannot be reached, each with the cause.
pub(crate) fn failures() -> Option<String> {
    let all: Vec<String> = clients().values().filter_map(Client::unreachable).collect();
    let causes: Vec<String> = all.iter().flat_map(|failures| failures.split("; ")).map(cause).collect();
    (!causes.is_empty()).then(|| causes.join("; "))
}

/// Whether `message` reports a timeout while some endpoints cannot be reached, and others have no connection
/// error.
pub(crate) fn timed_out_with_some_unreachable(message: &str) -> bool {
    let has_other_endpoints = |client: &Client| {
        client.unreachable().is_some_and(|failures| failures.split("; ").count() < client.endpoints().len())
    };
    message.contains(TIMED_OUT) && clients().values().any(has_other_endpoints)
}

/// Formats one member's connection error, with the usual remedy.
pub(crate) fn cause(reason: &str) -> String {
    const REMEDIES: [(&str, &str); 6] = [
        ("certificate required", "give --cert and --key"),
        ("signed by unknown authority", "give its authority with --cacert"),
        ("does not look like a TLS handshake", "the server may speak http://"),
        ("not SETTINGS", "the server may speak https://"),
        ("preface: EOF", "the server may speak https://"),
        ("handshake eof", "the server may speak http://"),
    ];
    let reason = reason.strip_prefix("dial tcp ").unwrap_or(reason);
    if let Some((address, error)) =
        reason.split_once(" (os error").and_then(|(text, _)| text.rsplit_once(": "))
    {
        let proxy = reason.find(" (via proxy ").map_or("", |start| &reason[start..]);
        return format!("{address}: {}{proxy}", error.to_lowercase());
    }
    match REMEDIES.iter().find(|(sign, _)| reason.contains(sign)) {
        Some((_, remedy)) => format!("{reason} ({remedy})"),
        None => reason.to_owned(),
    }
}
