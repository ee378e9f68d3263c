//! A leader whose flags name no initial members, as with `--discovery-srv` after the bootstrap. The random
//! runs always name some.

use oxetcd_autopilot::{Action, Answer, Limits, Listed, Progress, Reconciler, Report, Round, Running};
use std::time::Duration;

/// The first action within a minute of a leader of five voters, of which the last two are silent.
fn action_in_outage(founders: usize) -> Option<Action> {
    let listed = |id| Listed { id, peer_urls: vec![format!("http://m{id}")], ..Listed::default() };
    let own = Running { members: (1..=5).map(listed).collect(), may_change: true, ..Running::default() };
    let answer = |id| Answer {
        url: format!("http://m{id}"),
        report: Report { id, running: Some(own.clone()), ..Report::default() },
    };
    let answers: Vec<Answer> = (1..=3).map(answer).collect();
    let progress = (1..=3).map(|id| (id, Progress { matched: 0, is_connected: true })).collect();
    let remove_after = Some(Duration::from_secs(10));
    let mut reconciler = Reconciler::new(Limits { max_learners: 1, remove_after, founders });
    (0..60).map(Duration::from_secs).find_map(|now| {
        reconciler.decide(&Round { now, id: 1, own: &own, progress: &progress, answers: &answers }).ok()?
    })
}

#[test]
fn an_outage_does_not_shrink_a_cluster_of_unknown_size() {
    assert_eq!(action_in_outage(3), Some(Action::RemoveSilent(5)));
    assert_eq!(action_in_outage(0), None);
}
