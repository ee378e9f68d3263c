//! Tests the checks on states that real members take too long to reach: old counters, large histories, and a
//! learner that is catching up.

use super::{
    super::{
        evidence::{Probe, Sample},
        views::View,
    },
    *,
};
use oxetcd_api::etcdserverpb::{Member, ResponseHeader, StatusResponse};

const NOW_S: f64 = 1e9;
const DAY_S: f64 = 86_400.0;
pub(super) const HEALTHY: &str = "etcd_server_quota_backend_bytes 1000
etcd_mvcc_db_total_size_in_bytes 10
etcd_mvcc_db_total_size_in_use_in_bytes 10
etcd_debugging_mvcc_current_revision 1
etcd_debugging_mvcc_compact_revision -1
etcd_debugging_mvcc_keys_total 0
etcd_disk_wal_fsync_duration_seconds_count 0
etcd_server_leader_changes_seen_total 1
etcd_debugging_mvcc_slow_watcher_total 0";

/// A sample of member 1, which leads, or of the learner 2. The first of two series with one name counts.
pub(super) fn sample(id: u64, applied: u64, uptime_s: f64, metrics: &str) -> Sample {
    let member =
        |id| Member { id, is_learner: id == 2, client_ur_ls: vec![format!("m{id}")], ..Member::default() };
    let status = StatusResponse {
        header: Some(ResponseHeader {
            cluster_id: 7,
            member_id: id,
            revision: 9,
            ..ResponseHeader::default()
        }),
        leader: 1,
        raft_index: applied,
        raft_applied_index: applied,
        ..StatusResponse::default()
    };
    let page =
        format!("etcd_server_id{{server_id=\"{id}\"}} 1\n{START_TIME} {}\n{metrics}", NOW_S - uptime_s);
    Sample {
        status: Ok(status),
        members: Ok(vec![member(1), member(2)]),
        metrics: Ok(Metrics::parse(&page)),
        read: Some(true),
        chain: vec![],
    }
}

fn report(leader: [Sample; 2], learner: [Sample; 2]) -> Report {
    report_with(leader, learner, Vec::new())
}

fn report_with(leader: [Sample; 2], learner: [Sample; 2], views: Vec<View>) -> Report {
    let probe =
        |url: &str, [first, last]: [Sample; 2]| Probe { url: url.into(), is_given: true, first, last };
    let probes = vec![probe("m1", leader), probe("m2", learner)];
    let limits = Limits { archive_age_s: 300.0, cert_expiry_s: DAY_S, learner_age_s: 300.0 };
    diagnose(
        &Evidence { probes, views, window_s: 5.0, now_s: NOW_S, ..Evidence::default() },
        &limits,
        "etcdctl",
    )
}

fn leader_report(uptime_s: f64, metrics: [&str; 2]) -> Report {
    let leader = metrics.map(|metrics| sample(1, 100, uptime_s, &format!("{metrics}\n{HEALTHY}")));
    report(leader, [0; 2].map(|_| sample(2, 100, 1.0, HEALTHY)))
}

pub(super) fn names(report: &Report) -> String {
    report
        .findings
        .iter()
        .map(|found| format!("{} {}", found.severity, found.check))
        .collect::<Vec<_>>()
        .join(", ")
}

#[test]
fn only_recent_frequent_elections_warn() {
    for (uptime_s, counts, expected) in [
        (DAY_S, [5000, 5000], ""),
        (DAY_S, [5000, 5001], "WARNING frequent-elections"),
        (DAY_S, [20, 21], ""),
        (DAY_S, [20, 22], "WARNING frequent-elections"),
        (10.0, [0, 2], ""),
        (600.0, [4, 4], ""),
        (600.0, [5, 5], "WARNING frequent-elections"),
        (1.0, [5000, 1], ""),
    ] {
        let [first, last] = counts.map(|count| format!("etcd_server_leader_changes_seen_total {count}"));
        assert_eq!(names(&leader_report(uptime_s, [&first, &last])), expected, "{uptime_s} {counts:?}");
    }
}

#[test]
fn an_abandoned_corruption_check_warns_until_one_completes() {
    let warning = "WARNING corruption-check-abandoned";
    for (values, expected) in [([0, 0], ""), ([0, 1], warning), ([1, 1], warning), ([1, 0], "")] {
        let [first, last] = values.map(|value| format!("oxetcd_corruption_check_abandoned {value}"));
        assert_eq!(names(&leader_report(DAY_S, [&first, &last])), expected, "{values:?}");
    }
}

#[test]
fn old_or_isolated_slow_syncs_do_not_warn() {
    let page = |(fast, slow): (u32, u32)| {
        let buckets = [("0.064", fast), ("0.512", fast), ("1.024", fast + slow), ("+Inf", fast + slow)];
        buckets
            .map(|(le, count)| {
                format!("etcd_disk_wal_fsync_duration_seconds_bucket{{le=\"{le}\"}} {count}\n")
            })
            .concat()
    };
    for (uptime_s, first, last, expected) in [
        (DAY_S, (0, 900), (1, 900), ""),
        (DAY_S, (0, 900), (0, 900), "UNKNOWN slow-disk"),
        (DAY_S, (0, 900), (0, 901), "WARNING slow-disk"),
        (DAY_S, (900, 0), (903, 1), ""),
        (DAY_S, (900, 0), (903, 2), "WARNING slow-disk"),
        (DAY_S, (900, 0), (9000, 2), ""),
        (10.0, (1, 3), (1, 3), ""),
        (10.0, (1, 30), (1, 30), "WARNING slow-disk"),
    ] {
        assert_eq!(
            names(&leader_report(uptime_s, [&page(first), &page(last)])),
            expected,
            "{first:?} {last:?}"
        );
    }
}

#[test]
fn syncs_of_100_ms_warn_only_if_frequent() {
    let page = |(fast, slow): (u32, u32)| {
        [("0.064", fast), ("0.128", fast + slow), ("+Inf", fast + slow)]
            .map(|(le, count)| {
                format!("etcd_disk_wal_fsync_duration_seconds_bucket{{le=\"{le}\"}} {count}\n")
            })
            .concat()
    };
    for (first, last, expected) in [
        ((900, 0), (900, 40), "WARNING slow-disk"),
        ((900, 0), (1000, 40), ""),
        ((900, 0), (900, 2), ""),
        ((0, 900), (0, 901), "WARNING slow-disk"),
        ((0, 900), (0, 900), "UNKNOWN slow-disk"),
    ] {
        assert_eq!(names(&leader_report(DAY_S, [&page(first), &page(last)])), expected, "{first:?} {last:?}");
    }
}

#[test]
fn a_member_is_stuck_only_if_both_samples_show_it() {
    for (reads, pending, applied, expected) in [
        ([true, true], [0, 0], 101, "CRITICAL member-stuck"),
        ([true, false], [0, 0], 100, ""),
        ([false, false], [1, 1], 100, "CRITICAL member-stuck"),
        ([false, false], [0, 1], 100, ""),
        ([false, false], [500, 500], 101, ""),
    ] {
        let leader = [0, 1].map(|at| {
            let page = format!("etcd_server_proposals_pending {}\n{HEALTHY}", pending[at]);
            Sample { read: Some(!reads[at]), ..sample(1, [100, applied][at], DAY_S, &page) }
        });
        let learner = [0; 2].map(|_| sample(2, 100, 1.0, HEALTHY));
        assert_eq!(names(&report(leader, learner)), expected, "{reads:?} {pending:?}");
    }
}

#[test]
fn a_standby_is_reported_only_when_it_is_behind() {
    for (applied, expected) in [(100, ""), (10, "WARNING member-behind")] {
        let samples = |id, applied| {
            [0; 2].map(|_| {
                let mut sample = sample(id, applied, DAY_S, HEALTHY);
                sample.members.as_mut().unwrap()[1].name = "standby1".to_owned();
                sample
            })
        };
        assert_eq!(names(&report(samples(1, 100), samples(2, applied))), expected);
    }
}

#[test]
fn learner_catching_up_gets_no_warning() {
    for (applied, expected) in
        [([10, 20], ""), ([10, 10], "WARNING member-behind"), ([100, 100], "WARNING forgotten-learner")]
    {
        let leader = [0; 2].map(|_| sample(1, 100, DAY_S, HEALTHY));
        assert_eq!(
            names(&report(leader, applied.map(|applied| sample(2, applied, DAY_S, HEALTHY)))),
            expected
        );
    }
}

#[test]
fn many_uncompacted_revisions_warn() {
    let many = "etcd_debugging_mvcc_current_revision 2e+06";
    assert_eq!(names(&leader_report(DAY_S, [many; 2])), "WARNING never-compacted");
    for reason in ["etcd_debugging_mvcc_compact_revision 5", "etcd_debugging_mvcc_keys_total 2e+06"] {
        assert_eq!(names(&leader_report(DAY_S, [&format!("{many}\n{reason}"); 2])), "");
    }
}

#[test]
fn free_pages_suggest_defrag_only_on_etcd() {
    let sparse = "etcd_mvcc_db_total_size_in_bytes 950";
    let text = leader_report(DAY_S, [sparse; 2]).to_string();
    assert!(text.contains("etcdctl defrag") && !text.contains("etcdctl compaction"), "{text}");
    let ours = format!("{sparse}\noxetcd_engine_info{{engine=\"bolt\"}} 1");
    assert_eq!(names(&leader_report(DAY_S, [&ours; 2])), "");
}

#[test]
fn of_our_engines_only_rocksdb_is_defragmented_after_its_compaction() {
    for (engine, expected) in [("bolt", &["compaction"][..]), ("rocksdb", &["compaction", "defrag"])] {
        let full = format!(
            "etcd_mvcc_db_total_size_in_use_in_bytes 950\noxetcd_engine_info{{engine=\"{engine}\"}} 1"
        );
        let text = leader_report(DAY_S, [&full; 2]).to_string();
        let commands = text.split("etcdctl ").filter_map(|rest| rest.split(' ').next());
        let found: Vec<_> = commands.filter(|name| ["compaction", "defrag"].contains(name)).collect();
        assert_eq!(found, expected, "{text}");
        assert!(!text.contains("serves nothing"), "{text}");
    }
}

#[test]
fn only_a_learner_of_etcd_is_stopped_for_a_defragmentation() {
    for (engine, is_stopped) in [("", true), ("oxetcd_engine_info{engine=\"rocksdb\"} 1\n", false)] {
        let full = format!(
            "etcd_mvcc_db_total_size_in_bytes 950\netcd_mvcc_db_total_size_in_use_in_bytes 950\n{engine}{HEALTHY}"
        );
        let samples = |id, metrics: &str| [0; 2].map(|_| sample(id, 100, 1.0, metrics));
        let text = report(samples(1, HEALTHY), samples(2, &full)).to_string();
        assert!(text.contains("The quota is nearly used up"), "{text}");
        assert_eq!(text.contains("Stop the learner"), is_stopped, "{text}");
    }
}

#[test]
fn a_missing_metric_is_unknown() {
    for line in HEALTHY.lines() {
        let leader = [0; 2].map(|_| sample(1, 100, DAY_S, &HEALTHY.replace(line, "")));
        let report = report(leader, [0; 2].map(|_| sample(2, 100, 1.0, HEALTHY)));
        assert_eq!(names(&report), "UNKNOWN metrics", "{line}");
    }
}

/// The report on views that alternate between two endpoints, each changed by `change` with its position in
/// time.
fn views_report(change: impl Fn(usize, &mut View)) -> Report {
    let view = |at: usize| {
        let members = [1, 2].map(|id| Member { id, ..Member::default() }).into();
        let probe = at % 2;
        let member_id = at as u64 % 2 + 1;
        let mut view = View { probe, member_id, leader: 1, term: 2, applied: 100, revision: 9, members };
        change(at, &mut view);
        view
    };
    let samples = |id, uptime_s| [0; 2].map(|_| sample(id, 100, uptime_s, HEALTHY));
    report_with(samples(1, DAY_S), samples(2, DAY_S), (0..8).map(view).collect())
}

#[test]
fn split_brain_is_reported_first_and_suppresses_other_remedies() {
    type Change = fn(&mut View);
    let changes: [(&str, Change); 5] = [
        ("leaders", |view| view.leader = 2),
        ("leaders", |view| view.term = 3),
        ("member lists", |view| drop(view.members.remove(0))),
        ("revisions", |view| view.revision = 8),
        ("processes behind one member id", |view| (view.member_id, view.members[0].name) = (1, "b".into())),
    ];
    for (cause, change) in changes {
        let report = views_report(|at, view| {
            if at % 2 == 1 {
                change(view);
            }
        });
        assert_eq!(names(&report), "CRITICAL split-brain, WARNING forgotten-learner", "{cause}");
        let text = report.to_string();
        assert!(text.contains(&format!("m1 and m2 have different {cause}\n")), "{text}");
        assert!(text.matches("snapshot save").count() == 2 && !text.contains("member promote"), "{text}");
    }
}

#[test]
fn change_between_samples_is_not_split_brain() {
    for (from, until) in (0..8).flat_map(|from| (from..=8).map(move |until| (from, until))) {
        let report = views_report(|at, view| {
            // Writes, an election, and a member that is added and removed again.
            view.revision += at as i64 / 3;
            if at >= from {
                (view.leader, view.term) = (2, 3);
            }
            view.members.extend((from..until).contains(&at).then(|| Member { id: 3, ..Member::default() }));
        });
        assert_eq!(names(&report), "WARNING forgotten-learner", "{from} {until}");
    }
    let gateway = views_report(|_, view| view.member_id = 1);
    assert_eq!(names(&gateway), "WARNING forgotten-learner");
}

#[test]
fn corrupt_alarm_suppresses_compact_and_disarm_advice() {
    let page = format!("etcd_debugging_mvcc_current_revision 2e+06\n{HEALTHY}");
    let alarmed = |id| {
        let mut sample = sample(id, 100, 1.0, &page);
        sample.status.as_mut().unwrap().errors = ["alarm:NOSPACE", "alarm:CORRUPT"].map(String::from).into();
        sample
    };
    let text = report([1, 1].map(alarmed), [2, 2].map(alarmed)).to_string();
    let commands: Vec<_> =
        text.lines().filter(|line| line.contains("ETCDCTL") && !line.starts_with("    #")).collect();
    assert_eq!(commands, ["    ETCDCTL_ENDPOINTS=m1 etcdctl endpoint hashkv --cluster"]);
}

#[test]
fn a_store_full_of_current_keys_needs_a_larger_quota_or_deletions() {
    for (compacted, is_compacted) in [(9, true), (8, false)] {
        let full = format!(
            "etcd_mvcc_db_total_size_in_use_in_bytes 950\netcd_debugging_mvcc_compact_revision {compacted}\n\
             oxetcd_engine_info{{engine=\"bolt\"}} 1"
        );
        let text = leader_report(DAY_S, [&full; 2]).to_string();
        assert_eq!(text.contains("current keys fill the store"), is_compacted, "{text}");
        assert_eq!(text.contains("etcdctl compaction"), !is_compacted, "{text}");
    }
}

#[test]
fn an_expiring_peer_certificate_is_found_in_the_metrics() {
    for (days_left, expected) in [(2.0, ""), (0.5, "CRITICAL certificate")] {
        let not_after_s = NOW_S + days_left * DAY_S;
        let page = format!(
            "oxetcd_tls_certificate_expiry_timestamp_seconds{{flag=\"peer-cert-file\"}} {not_after_s}"
        );
        assert_eq!(names(&leader_report(DAY_S, [&page; 2])), expected);
    }
}
