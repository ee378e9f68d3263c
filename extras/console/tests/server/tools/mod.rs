//! The console and etcdctl behind one interface, so that one test can be run against both.

mod etcdctl;
mod page;

pub(crate) use etcdctl::Etcdctl;
pub(crate) use page::Page;

use crate::console::{Outcome, samples::Reading};

/// The local time zone of both tools. Its clocks were changed until 2019, and are no longer.
const ZONE: &str = "America/Sao_Paulo";

/// Whether a tool has done what it was asked, or else the message with which it has refused.
pub(crate) type Verdict = Result<(), String>;

/// The state that a rollback returns to.
#[derive(Clone, Copy)]
pub(crate) enum Target<'a> {
    Revision(i64),
    Time(&'a str),
}

/// What a user can do with either tool. No action confirms a question that the tool asks.
pub(crate) trait Tool {
    /// Whether a time is picked from a calendar, instead of being typed as text.
    const HAS_DATE_PICKER: bool;

    /// Parses each of these files for an import.
    async fn read(&self, files: &[Vec<u8>]) -> Outcome<Vec<Reading>>;

    async fn export(&self, prefix: &str) -> Outcome<String>;

    /// Imports a file into `folder`, or under the keys' own names if that is empty.
    async fn import(&self, file: &str, folder: &str, overwrites: bool) -> Outcome<Verdict>;

    async fn roll_back(&self, prefix: &str, target: Target<'_>) -> Outcome<Verdict>;

    /// The time that the history of `prefix` shows for its last change, which is `revision`.
    async fn shown_time(&self, prefix: &str, revision: i64) -> Outcome<Option<String>>;

    /// Logs in as root, after authentication was enabled.
    async fn log_in(&mut self) -> Outcome;

    /// The users, from the heaviest down.
    async fn ranking(&self) -> Outcome<Vec<String>>;
}
