//! Which members a command cannot reach, and why.
//!
//! Calls wait for a connection, so they report only a timeout. The clients know why they cannot connect. That
//! cause is added to the command's last message, and shown while the command waits.

use crate::window::Window;
use oxetcd_client::{Client, Config, Error, internal::DialFailure};
use oxetcd_gotext::hint;
use std::{
    collections::BTreeMap,
    io,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};
const INTERVAL: Duration = Duration::from_millis(400);
/// How long a command without a terminal waits before it says why. A command with the default timeout has
/// failed by then, and a rolling restart has passed.
const UNATTENDED_DELAY: Duration = Duration::from_secs(10);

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
    if clients.is_empty() {
        tokio::spawn(report_outages());
    }
    clients.insert(client.endpoints(), client.clone());
}

/// Reports each outage once. A person is told at once of any member that cannot be reached. A log is told only
/// if the command has had no member to talk to for [`UNATTENDED_DELAY`].
async fn report_outages() {
    let is_attended = hint::is_enabled() || Window::of(io::stderr()).is_some();
    let delay = if is_attended { Duration::ZERO } else { UNATTENDED_DELAY };
    let mut outage = Duration::ZERO;
    let mut is_reported = false;
    loop {
        tokio::time::sleep(INTERVAL).await;
        let Some(failures) = failures().filter(|_| is_attended || !are_only_some_unreachable()) else {
            outage = Duration::ZERO;
            is_reported = false;
            continue;
        };
        outage += INTERVAL;
        if outage > delay && !std::mem::replace(&mut is_reported, true) {
            crate::stdio::write_over_bar(&format!("cannot reach {failures}; still trying"));
        }
    }
}

/// The members that cannot be reached.
pub(crate) fn dial_failures() -> Vec<DialFailure> {
    clients().values().flat_map(Client::dial_failures).collect()
}

/// The members that cannot be reached, each with the cause.
pub(crate) fn failures() -> Option<String> {
    let causes: Vec<String> = dial_failures().iter().map(DialFailure::with_remedy).collect();
    (!causes.is_empty()).then(|| causes.join("; "))
}

/// Whether some endpoints cannot be reached, and others have no connection error.
pub(crate) fn are_only_some_unreachable() -> bool {
    clients().values().any(|client| (1..client.endpoints().len()).contains(&client.dial_failures().len()))
}
