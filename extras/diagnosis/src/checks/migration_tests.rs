//! Tests the checks that depend on releases of etcd, of which real members can show only a few.

use super::{
    super::evidence::{Hash, Pages, Probe, ReadError, Sample, Survey},
    tests::{HEALTHY, names, sample},
    *,
};
use oxetcd_api::etcdserverpb::Member;

const HASH: Hash = Hash { span: (0, 9), value: 1, is_kept: false };

/// A cluster that lists the voters 1 to `listed`, of which the first run these `releases`.
fn cluster(releases: &[&str], listed: u64, metrics: &str) -> Evidence {
    let member = |id| Member { id, client_ur_ls: vec![format!("m{id}")], ..Member::default() };
    let links: Vec<_> = (1..=releases.len()).map(|id| format!("{ACTIVE}{{Remote=\"{id}\"}} 1")).collect();
    let probe = |(id, release): (u64, &&str)| {
        let [first, last] = [(); 2].map(|()| {
            let mut sample = sample(id, 100, 1.0, &format!("{metrics}\n{HEALTHY}\n{}", links.join("\n")));
            sample.status.as_mut().unwrap().version = release.to_string();
            Sample { members: Ok((1..=listed).map(member).collect()), ..sample }
        });
        Probe { url: format!("m{id}"), is_given: true, first, last }
    };
    Evidence { probes: (1..).zip(releases).map(probe).collect(), ..Evidence::default() }
}

fn surveyed(release: &str, version: &str, change: impl FnOnce(&mut Survey)) -> Evidence {
    let pages = Pages { cluster_version: Release::parse(version), serves_v2: false };
    let mut survey =
        Survey { hashes: vec![Ok(HASH); 2], pages: vec![Some(pages); 2], is_auth_enabled: Ok(false) };
    change(&mut survey);
    Evidence { survey: Some(survey), ..cluster(&[release; 2], 2, "") }
}

fn report(evidence: &Evidence) -> Report {
    diagnose(evidence, &Limits { archive_age_s: 1.0, cert_expiry_s: 1.0, learner_age_s: 1.0 }, "etcdctl")
}

#[test]
fn a_move_needs_a_supported_release_and_cluster_version() {
    for (release, version, expected) in [
        ("3.4.23", "3.4.0", "CRITICAL move-refused, WARNING cluster-version"),
        ("3.5.1", "3.5.0", ""),
        ("3.5.1", "not_decided", "WARNING cluster-version"),
        ("3.8.0", "3.8.0", "CRITICAL move-refused"),
        ("3.8.0", "3.7.0", ""),
        ("", "3.7.0", "UNKNOWN version"),
    ] {
        assert_eq!(names(&report(&surveyed(release, version, |_| {}))), expected, "{release} {version}");
    }
}

#[test]
fn a_rollback_needs_a_file_that_fits_the_quota() {
    for (file_bytes, is_possible) in [(300, true), (1100, false)] {
        let metrics = format!(
            "oxetcd_v2_written 0\netcd_server_quota_backend_bytes 1000\netcd_mvcc_db_total_size_in_use_in_bytes 100\n\
             etcd_mvcc_db_total_size_in_bytes {file_bytes}\noxetcd_engine_info{{engine=\"bolt\"}} 1"
        );
        let survey = surveyed("3.7.1", "3.7.0", |_| {}).survey;
        let text = format!("{:?}", report(&Evidence { survey, ..cluster(&["3.7.1"; 2], 2, &metrics) }));
        assert_eq!(text.contains("A rollback to etcd is possible."), is_possible, "{text}");
        assert_eq!(text.contains("defrag --cluster first"), !is_possible, "{text}");
    }
}

#[test]
fn the_archive_and_autopilot_have_no_bearing_on_a_move() {
    let metrics = "etcd_debugging_mvcc_current_revision 5\noxetcd_archive_highest_revision 6\n\
                   oxetcd_autopilot_blocked{reason=\"peer_auth\"} 1";
    let mut evidence = cluster(&["3.7.1"; 2], 2, metrics);
    let found = names(&report(&evidence));
    assert!(found.contains("archive-ahead") && found.contains("autopilot-blocked"), "{found}");
    evidence.survey = surveyed("3.7.1", "3.7", |_| {}).survey;
    assert_eq!(names(&report(&evidence)), "");
}

#[test]
fn users_of_older_releases_are_told_the_rules_that_they_lack() {
    for (releases, expected, locks_patroni_out) in [
        (["3.5.27", "3.6.8"], "WARNING stricter-permissions", true),
        (["3.5.29", "3.6.10"], "WARNING stricter-permissions", false),
        (["3.5.30", "3.6.11"], "OK stricter-permissions", false),
        (["3.5.33", "3.7.1"], "", false),
    ] {
        for release in releases {
            let report = report(&surveyed(release, "3.5", |survey| survey.is_auth_enabled = Ok(true)));
            assert_eq!(names(&report), expected, "{release}");
            assert_eq!(report.to_string().contains("Patroni before 4.1.1"), locks_patroni_out, "{release}");
        }
    }
    let with_v2 = surveyed("3.5.33", "3.5", |survey| {
        survey.is_auth_enabled = Ok(true);
        survey.pages[1].as_mut().unwrap().serves_v2 = true;
    });
    assert_eq!(names(&report(&with_v2)), "WARNING v2-users");
}

#[test]
fn only_hashes_of_the_same_revisions_are_compared() {
    for (hash, expected) in [
        (Ok(Hash { value: 2, ..HASH }), "CRITICAL hash-mismatch"),
        (Ok(Hash { value: 2, span: (5, 9), ..HASH }), "UNKNOWN hashes"),
        (Err(ReadError::NeedsScan), "UNKNOWN hashes"),
        (Err(ReadError::Timeout), "UNKNOWN hashes"),
    ] {
        assert_eq!(names(&report(&surveyed("3.7.1", "3.7", |survey| survey.hashes[1] = hash))), expected);
    }
}

#[test]
fn member_lists_differ_only_if_both_samples_show_it() {
    let mut evidence = surveyed("3.7.1", "3.7", |_| {});
    let change = |sample: &mut Sample| sample.members.as_mut().unwrap()[0].peer_ur_ls.push("old".into());
    change(&mut evidence.probes[1].first);
    assert_eq!(names(&report(&evidence)), "UNKNOWN member-list");
    change(&mut evidence.probes[1].last);
    assert_eq!(names(&report(&evidence)), "CRITICAL member-lists-differ");
}

#[test]
fn a_removal_under_3_6_has_a_precaution_that_keeps_the_quorum() {
    let true_member = "etcd_network_peer_sent_failures_total{To=\"4\"} 9";
    for (release, running, listed, metrics, expected) in [
        ("3.6.14", 4, 5, "", [true, true, false]),
        ("3.6.14", 3, 4, "", [true, true, true]),
        ("3.6.14", 2, 3, "", [true, false, false]),
        ("3.6.14", 3, 5, true_member, [true, false, false]),
        ("3.6.14", 3, 4, true_member, [false; 3]),
        ("3.5.1", 3, 4, "", [false; 3]),
    ] {
        let text = report(&cluster(&vec![release; running], listed, metrics)).to_string();
        let advice = text.split("\n\n").filter_map(|finding| Some(finding.rsplit_once("member remove")?.0));
        let found: Vec<_> = advice
            .map(|advice| {
                ["crashes", "--snapshot-count", "only if you know"].map(|words| advice.contains(words))
            })
            .collect();
        assert!(!found.is_empty() && found.iter().all(|found| *found == expected), "{text}");
    }
}

#[test]
fn steps_for_a_possibly_former_member_follow_the_caution_and_are_conditional() {
    let text = report(&cluster(&["3.6.14"; 2], 3, "")).to_string();
    let steps = [
        "Caution",
        "predates the last restore, start it",
        "listed for now",
        "Run this command only if",
        "member remove",
    ];
    assert!(
        steps.map(|words| text.find(words).expect(&text)).is_sorted() && !text.contains("# Start"),
        "{text}"
    );
    let text = report(&cluster(&["3.5.1"; 2], 3, "")).to_string();
    assert!(text.contains("# Start") && !text.contains("Caution"), "{text}");
}

#[test]
fn a_member_that_redirects_its_clients_is_stuck() {
    let found = report(&cluster(&["3.7.1"], 1, "oxetcd_redirecting_clients 1"));
    assert_eq!(names(&found), "CRITICAL member-stuck");
    assert!(found.to_string().contains("it redirects its clients"));
}

#[test]
fn a_membership_mismatch_is_critical() {
    assert_eq!(
        names(&report(&cluster(&["3.7.1"], 1, "oxetcd_membership_mismatch 1"))),
        "CRITICAL membership-mismatch"
    );
}

#[test]
fn rollback_depends_on_the_cluster_version_and_on_v2_writes() {
    for (version, written, expected) in
        [("3.5", 1, "is possible"), ("3.6", 0, "is possible"), ("3.6", 1, "is not possible")]
    {
        let metrics =
            format!("etcd_cluster_version{{cluster_version=\"{version}\"}} 1\noxetcd_v2_written {written}");
        let text = report(&cluster(&["3.7.1", "3.7.1", version], 3, &metrics)).to_string();
        assert!(text.starts_with("WARNING: mixed-versions (") && text.contains(expected), "{text}");
        assert!(!text.contains("downgrade"), "{text}");
    }
}

#[test]
fn v2_samples_are_compared_only_at_the_same_log_index() {
    let series = |kind: &str, [log_index, index, hash]: [u64; 3]| {
        [("log_index", log_index), ("index", index), ("hash", hash)]
            .map(|(name, value)| format!("oxetcd_v2_sample_{name}{{sample=\"{kind}\"}} {value}\n"))
            .concat()
    };
    let first = series("latest", [2000, 50, 7]) + &series("periodic", [1024, 20, 3]);
    for (latest, periodic, expected) in [
        ([2000, 50, 7], [1024, 20, 3], ""),
        ([2001, 51, 8], [1024, 20, 3], ""),
        ([2000, 51, 7], [2000, 51, 7], "CRITICAL v2-mismatch"),
        ([2000, 50, 8], [2000, 50, 8], "CRITICAL v2-mismatch"),
        // A busy cluster, in which the latest samples are never of the same entry.
        ([2001, 51, 8], [1024, 21, 4], "CRITICAL v2-mismatch"),
    ] {
        let second = series("latest", latest) + &series("periodic", periodic);
        let mut evidence = cluster(&["3.7.5"; 3], 3, &first);
        evidence.probes[1] = cluster(&["3.7.5"; 3], 3, &second).probes.remove(1);
        assert_eq!(names(&report(&evidence)), expected, "{latest:?} {periodic:?}");
    }
}
