//! `top --by user`: each user's load on all members, from the difference between two of their reports.

use super::super::sharing::{Reports, show_rows, shown_user};
use crate::{args::Failure, ctl::Session, go::words::human_bytes};
use oxetcd_sharing::report::{PATH, Report, User};
use serde::Serialize;
use std::{
    collections::{BTreeMap, HashMap},
    time::Duration,
};

/// Lines other than the rows of users: the header, and the cursor's.
const OTHER_LINES: usize = 2;

#[derive(Default, Serialize)]
struct Load {
    user: String,
    requests_per_s: f64,
    refusals_per_s: f64,
    received_bytes_per_s: f64,
    sent_bytes_per_s: f64,
    written_bytes_per_s: f64,
    leases: u64,
    watchers: u64,
}

impl Load {
    /// The work that the user causes, roughly in small requests per second. One number lets a user with few large
    /// requests, or with many idle watchers, rank above ordinary ones.
    fn weight(&self) -> f64 {
        const BYTES_PER_REQUEST: f64 = 4096.0;
        const HELD_PER_REQUEST: f64 = 10.0;
        self.requests_per_s
            + (self.received_bytes_per_s + self.sent_bytes_per_s) / BYTES_PER_REQUEST
            + (self.leases + self.watchers) as f64 / HELD_PER_REQUEST
    }
}

/// Shows the `limit` users with the most load after each `interval`, or only once unless `redraws` is set.
pub(super) async fn run(
    session: &Session,
    interval: Duration,
    limit: usize,
    redraws: bool,
) -> Result<(), Failure> {
    let client = session.connect().await?;
    let mut before = Reports::read(session, &client, PATH).await?;
    loop {
        tokio::time::sleep(interval).await;
        // A live view keeps asking a silent member, which may return.
        let after = match redraws {
            true => Reports::read(session, &client, PATH).await?,
            false => before.read_again(session, &client, PATH).await?,
        };
        let mut loads = loads(&before.members, &after.members);
        let window = session.out.window().filter(|_| redraws);
        let free_lines = window.map(|window| window.rows.saturating_sub(OTHER_LINES + after.missing.len()));
        loads.truncate(free_lines.map_or(limit, |lines| limit.min(lines)));
        if redraws {
            session.out.clear_screen();
        }
        let header =
            ["user", "requests/s", "refusals/s", "received/s", "sent/s", "written/s", "leases", "watchers"];
        show_rows(session, header, &loads, |load| {
            [
                shown_user(&load.user),
                format!("{:.1}", load.requests_per_s),
                format!("{:.1}", load.refusals_per_s),
                human_bytes(load.received_bytes_per_s as u64),
                human_bytes(load.sent_bytes_per_s as u64),
                human_bytes(load.written_bytes_per_s as u64),
                load.leases.to_string(),
                load.watchers.to_string(),
            ]
        })?;
        session.out.flush();
        if !redraws {
            return after.require_all();
        }
        for missing in &after.missing {
            errln!("Warning: {missing}");
        }
        before = after;
    }
}

/// The users, the heaviest first. A member counts only if it has run throughout.
fn loads(before: &[Report], after: &[Report]) -> Vec<Load> {
    let mut loads: BTreeMap<&str, Load> = BTreeMap::new();
    let unseen = User::default();
    for last in after {
        let is_earlier =
            |first: &&Report| first.member_id == last.member_id && first.uptime_ms < last.uptime_ms;
        let Some(first) = before.iter().find(is_earlier) else { continue };
        let seconds = (last.uptime_ms - first.uptime_ms) as f64 / 1000.0;
        let earlier: HashMap<&str, &User> =
            first.users.iter().map(|user| (user.user.as_str(), user)).collect();
        for user in &last.users {
            let earlier = earlier.get(user.user.as_str()).copied().unwrap_or(&unseen);
            let rate = |count: fn(&User) -> u64| count(user).saturating_sub(count(earlier)) as f64 / seconds;
            let load = loads
                .entry(&user.user)
                .or_insert_with(|| Load { user: user.user.clone(), ..Load::default() });
            load.requests_per_s += rate(|user| user.traffic.requests);
            load.refusals_per_s += rate(|user| user.traffic.refusals);
            load.received_bytes_per_s += rate(|user| user.traffic.received_bytes);
            load.sent_bytes_per_s += rate(|user| user.traffic.sent_bytes);
            load.written_bytes_per_s += rate(|user| user.written_bytes);
            load.leases += user.leases;
            load.watchers += user.watchers;
        }
    }
    let mut loads: Vec<Load> = loads.into_values().filter(|load| load.weight() > 0.0).collect();
    // A user who is refused more than now and then comes first: its limits hide the load that it asks for.
    let is_refused = |load: &Load| load.refusals_per_s > load.requests_per_s / 10.0;
    loads.sort_by(|one, other| {
        is_refused(other).cmp(&is_refused(one)).then(other.weight().total_cmp(&one.weight()))
    });
    loads
}
