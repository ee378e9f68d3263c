//! The commands for a shared cluster, and the members' reports that they show.

mod client;
mod limit;
mod size;
mod suspension;

pub(super) use client::CLIENT;
pub(super) use limit::LIMIT;

use super::{bad_args, failed};
use crate::{
    args::Failure,
    ctl::Session,
    print::{Format, Table, one_line},
};
use futures::future::join_all;
use oxetcd_api::etcdserverpb::{Member, MemberListRequest};
use oxetcd_client::Client;
pub(super) use oxetcd_client::internal::shown_user;
use oxetcd_client::internal::{ReportError, fetch_report};
use oxetcd_sharing::report::Report;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use unicode_width::UnicodeWidthStr as _;

/// The reports of a cluster.
pub(super) struct Reports {
    /// At least one, in the order of the members' names.
    pub(super) members: Vec<Report>,
    /// A sentence for each member that has given none.
    pub(super) missing: Vec<String>,
    /// The URLs that have not answered in time.
    silent: BTreeSet<String>,
}

impl Reports {
    /// Reads the reports of all members at `route`. Fails if there is none.
    pub(super) async fn read(session: &Session, client: &Client, route: &str) -> Result<Reports, Failure> {
        Reports::read_except(session, client, route, &BTreeSet::new()).await
    }

    /// As [`Reports::read`], but does not wait a second time for the URLs that have not answered for these reports.
    pub(super) async fn read_again(
        &self,
        session: &Session,
        client: &Client,
        route: &str,
    ) -> Result<Reports, Failure> {
        Reports::read_except(session, client, route, &self.silent).await
    }

    async fn read_except(
        session: &Session,
        client: &Client,
        route: &str,
        silent: &BTreeSet<String>,
    ) -> Result<Reports, Failure> {
        // This call also renews an expired token.
        let list = client.with_deadline(session.deadline()).member_list(MemberListRequest::default()).await;
        let listed = list.map_err(failed)?.members;
        let token = client.token();
        // The given endpoints may reach a member whose advertised URLs do not.
        let advertised = listed.iter().flat_map(|member| urls_of(session, member));
        let urls: BTreeSet<&String> = session.endpoints().iter().chain(advertised).collect();
        let fetches = urls.into_iter().map(async |url| {
            if silent.contains(url) {
                return (url, Err(ReportError::Timeout));
            }
            (
                url,
                fetch_report(session.config(), url, token.as_deref(), route, session.deadline(), |json| {
                    serde_json::from_slice::<oxetcd_sharing::report::Report>(json)
                })
                .await,
            )
        });
        let fetched: BTreeMap<_, _> = join_all(fetches).await.into_iter().collect();
        let silent = fetched.iter().filter(|(_, report)| matches!(report, Err(ReportError::Timeout)));
        let silent = silent.map(|(url, _)| (*url).clone()).collect();
        let mut reports = Reports { members: Vec::new(), missing: Vec::new(), silent };
        for member in listed.iter().filter(|member| !member.client_ur_ls.is_empty()) {
            let id = format!("{:x}", member.id);
            // A proxy relays the report of any member.
            let is_proxy = is_proxy(member);
            match fetched.values().flatten().find(|report| is_proxy || report.member_id == id) {
                Some(_) if is_proxy && !reports.members.is_empty() => {}
                Some(report) => reports.members.push(report.clone()),
                None => {
                    let error = urls_of(session, member).iter().find_map(|url| fetched[url].as_ref().err());
                    let reason =
                        error.map_or("its URLs lead to another member".to_owned(), ToString::to_string);
                    reports
                        .missing
                        .push(format!("no report from {}: {reason}", one_line(member.name.as_bytes())));
                }
            }
        }
        reports.members.sort_by(|one, other| one.member.cmp(&other.member));
        if reports.members.is_empty() {
            reports.require_all()?;
        }
        Ok(reports)
    }

    /// Fails if a member is missing, so that a partial result does not pass for the whole.
    pub(super) fn require_all(&self) -> Result<(), Failure> {
        if self.missing.is_empty() { Ok(()) } else { Err(failed(self.missing.join("; "))) }
    }
}

/// Whether `member` is a gRPC proxy, which lists itself without an id in place of the members.
fn is_proxy(member: &Member) -> bool {
    member.id == 0
}

/// The URLs at which `member` reports. By default a proxy advertises a loopback address, whatever it listens on.
fn urls_of<'a>(session: &'a Session, member: &'a Member) -> &'a [String] {
    if is_proxy(member) { session.endpoints() } else { &member.client_ur_ls }
}

/// Prints `rows` in the session's format. `cells` gives a row's text for each column of `header`.
pub(super) fn show_rows<T: Serialize, const N: usize>(
    session: &Session,
    header: [&'static str; N],
    rows: &[T],
    cells: impl Fn(&T) -> [String; N],
) -> Result<(), Failure> {
    match session.style.format {
        Format::Json => session.out.line(serde_json::to_string(rows).map_err(failed)?),
        Format::Table => {
            let rows = rows.iter().map(|row| cells(row).into()).collect();
            Table { header: header.into(), rows }.draw(&mut session.out.page(session.style));
        }
        Format::Simple => {
            let lines: Vec<_> =
                std::iter::once(header.map(str::to_uppercase)).chain(rows.iter().map(cells)).collect();
            let widths: [usize; N] = std::array::from_fn(|column| {
                lines.iter().map(|line| line[column].width()).max().unwrap_or(0)
            });
            for line in lines {
                let padded = line
                    .iter()
                    .zip(widths)
                    .map(|(cell, width)| cell.clone() + &" ".repeat(width - cell.width()));
                session.out.line(padded.collect::<Vec<_>>().join("  ").trim_end());
            }
        }
        Format::Fields | Format::Protobuf => {
            return Err(bad_args("the output formats are simple, table and json"));
        }
    }
    Ok(())
}
