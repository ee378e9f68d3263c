//! Foreign clusters that the random runs omit: a joiner can recognise these only while its own cluster
//! responds too.

use crate::world::{Host, Process, World};
use oxetcd_autopilot::{
    Answer, Contacts, DEFAULT_TOKEN, Files, Identity, Joiner, Listed, PeerFinder, Record, Report, Running,
    Step, Wait,
};
use std::time::Duration;

/// The answer of the first of `members`, which leads them and is connected to all. Each has a name and a
/// host.
fn leader(cluster_id: u64, token: &str, members: &[(&str, &str)]) -> Answer {
    let listed = |(id, (name, host)): (u64, &(&str, &str))| Listed {
        id,
        name: (*name).to_owned(),
        peer_urls: vec![format!("http://{host}")],
        ..Listed::default()
    };
    let members: Vec<Listed> = (1..).zip(members).map(listed).collect();
    let Listed { id, name, peer_urls, .. } = members[0].clone();
    let connected = members.iter().map(|its| its.id).collect();
    let running = Some(Running {
        cluster_id,
        members,
        connected,
        is_leader: true,
        may_change: true,
        ..Running::default()
    });
    let url = peer_urls[0].clone();
    Answer { url, report: Report { id, name, peer_urls, token: token.to_owned(), waiting: None, running } }
}

/// The cluster to which m3 at host `c` applies, with the seeds m1 at `a` and m2 at `b`; or why it waits.
fn choice(token: &str, recorded: u64, answers: &[&Answer]) -> Result<u64, Wait> {
    let identity = Identity {
        name: "m3".to_owned(),
        peer_urls: vec!["http://c".to_owned()],
        token: token.to_owned(),
        founders: Vec::new(),
        cluster_id_of: |_| 0,
    };
    let seeds =
        [("http://a", "m1"), ("http://b", "m2")].map(|(url, name)| (url.to_owned(), Some(name.to_owned())));
    let contacts = Contacts { seeds: seeds.into(), ..Contacts::default() };
    let record = Record { cluster_id: recorded, ..Record::default() };
    let findings = PeerFinder::new(identity.clone()).sift(
        &contacts,
        &record,
        answers.iter().copied().cloned().collect(),
    );
    let mut joiner = Joiner::new(identity, record, Files::default(), 99);
    match joiner.decide(Duration::ZERO, &findings, true, 99) {
        Step::Apply { .. } => Ok(joiner.record.cluster_id),
        Step::Wait(wait) => Err(wait),
        step => panic!("{step:?}"),
    }
}

#[test]
fn joiner_prefers_the_seed_cluster_that_lists_it() {
    let own = leader(7, DEFAULT_TOKEN, &[("m1", "a"), ("m3", "c")]);
    let unlisting = leader(7, DEFAULT_TOKEN, &[("m1", "a")]);
    let stranger = leader(5, DEFAULT_TOKEN, &[("m2", "b")]);
    assert_eq!(choice(DEFAULT_TOKEN, 0, &[&stranger, &own]), Ok(7));
    assert_eq!(choice(DEFAULT_TOKEN, 0, &[&stranger, &unlisting]), Err(Wait::TwoClusters(5, 7)));
}

#[test]
fn joiner_waits_if_a_live_member_has_its_name() {
    let stranger = leader(5, DEFAULT_TOKEN, &[("m2", "b"), ("m3", "z")]);
    let taken = Wait::NameTaken { cluster_id: 5, urls: "http://z".to_owned() };
    assert_eq!(choice(DEFAULT_TOKEN, 0, &[&stranger]), Err(taken));
}

#[test]
fn joining_another_cluster_needs_a_custom_token() {
    let other = |token| choice(token, 7, &[&leader(5, token, &[("m2", "b")])]);
    assert_eq!(other(DEFAULT_TOKEN), Err(Wait::OtherCluster { recorded: 7, found: 5 }));
    assert_eq!(other("ours"), Ok(5));
}

#[test]
fn seed_without_autopilot_is_accepted_unless_token_differs() {
    let list = leader(7, "", &[("m1", "a"), ("m4", "d")]).report.running;
    let running = list.map(|list| Running { is_leader: false, may_change: false, ..list });
    let plain = Answer { url: "http://a".to_owned(), report: Report { running, ..Report::default() } };
    let led_with = |token| choice("ours", 0, &[&plain, &leader(7, token, &[("m4", "d"), ("m1", "a")])]);
    assert!(matches!(choice("ours", 0, &[&plain]), Err(Wait::Operator { cluster_id: 7, .. })));
    assert_eq!(led_with("ours"), Ok(7));
    assert_eq!(led_with("theirs"), Err(Wait::NotAnInitialMember));
}

#[test]
fn with_the_default_token_a_joiner_applies_only_where_it_is_listed() {
    let choice_among = |members| choice(DEFAULT_TOKEN, 0, &[&leader(7, DEFAULT_TOKEN, members)]);
    assert_eq!(choice_among(&[("m1", "a"), ("m3", "c")]), Ok(7));
    for members in [&[("m1", "a")][..], &[("m1", "a"), ("m4", "c")]] {
        assert!(matches!(choice_among(members), Err(Wait::Operator { cluster_id: 7, .. })), "{members:?}");
    }
}

/// Two processes of a test cluster have production's seeds, and one has the name of a member that is down.
#[test]
fn a_test_member_neither_joins_nor_replaces_a_member_of_production() {
    let mut world = World::of_three(DEFAULT_TOKEN, 0);
    world.settle().unwrap();
    let ids: Vec<u64> = world.hosts.iter().map(|host| host.ran).collect();
    world.hosts[1].process = Process::Down { until_ms: world.now_ms + 30_000 };
    world.hosts.push(Host { name: "m1".to_owned(), ..Host::new(3, DEFAULT_TOKEN, 0) });
    world.hosts.push(Host::new(4, DEFAULT_TOKEN, 0));
    let end_ms = world.now_ms + 60_000;
    while world.now_ms < end_ms {
        world.step().unwrap();
        assert!(world.member(3).is_none() && world.member(4).is_none(), "a test member has joined");
    }
    world.hosts.truncate(3);
    world.check_whole().unwrap();
    assert!(world.hosts.iter().map(|host| host.ran).eq(ids));
}
