//! Learners that autopilot must not promote, although they run it. The random runs have none.

use oxetcd_autopilot::{Action, Answer, Limits, Listed, Progress, Reconciler, Report, Round, Running};
use std::time::Duration;

/// The first action within a minute of a leader of three voters and a healthy learner named `name`, and
/// whether that leader warns that the learner fills `--max-learners`.
fn decision(name: &str, is_replica: bool) -> (Option<Action>, bool) {
    let listed = |id| Listed {
        id,
        name: if id == 4 { name.to_owned() } else { format!("m{id}") },
        peer_urls: vec![format!("http://m{id}")],
        is_learner: id == 4,
        has_served: true,
    };
    let own = Running { members: (1..=4).map(listed).collect(), may_change: true, ..Running::default() };
    let answer = |id| Answer {
        url: format!("http://m{id}"),
        report: Report {
            id,
            running: Some(Running { is_replica: is_replica && id == 4, ..own.clone() }),
            ..Report::default()
        },
    };
    let answers: Vec<Answer> = (1..=4).map(answer).collect();
    let progress = (1..=4).map(|id| (id, Progress { matched: 0, is_connected: true })).collect();
    let round = |now| Round { now, id: 1, own: &own, progress: &progress, answers: &answers };
    let mut reconciler = Reconciler::new(Limits { max_learners: 1, remove_after: None, founders: 3 });
    let action = (0..60).map(Duration::from_secs).find_map(|now| reconciler.decide(&round(now)).ok()?);
    (action, reconciler.warning(&round(Duration::from_secs(60))).is_some())
}

#[test]
fn a_standby_stays_a_learner_but_a_pod_is_promoted() {
    for name in ["standby1", "standby", "standby-east", "standby-dc2"] {
        assert_eq!(decision(name, false), (None, true), "{name}");
    }
    for name in ["m4", "standby-etcd-1", "standby1-etcd-10", "standby-0"] {
        assert_eq!(decision(name, false), (Some(Action::Promote(4)), false), "{name}");
    }
}

#[test]
fn a_replica_stays_a_learner() {
    assert_eq!(decision("m4", true), (None, true));
}
