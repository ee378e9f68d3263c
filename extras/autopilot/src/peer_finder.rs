//! Which processes a joiner asks, and whose answers it believes.
//!
//! Addresses are reused, so the process that answers at one may belong to another cluster. The peer finder groups a
//! round's answers into *parties*: all members of one cluster, or one waiting process. It judges each party
//! as a whole, by the best [`Proof`] among its answers.
//!
//! A party is judged only if it has the recorded cluster id or includes a *contact*: a seed, a URL in the
//! record, or a member that has dialed the joiner and lists its name. URLs learned from other answers are
//! asked too, but prove nothing alone. No verdict outlasts its round: once a dialer is gone, so is all that
//! was learned through it.

use crate::{Answer, Identity, Listed, Record, Report, Stranger};
use std::collections::{BTreeMap, BTreeSet};

/// Where a joiner begins to ask, beside the URLs in its record.
#[derive(Clone, Debug, Default)]
pub struct Contacts {
    /// The peer URLs in `--initial-cluster` with their names, or those in SRV records, which give none.
    pub seeds: BTreeMap<String, Option<String>>,
    /// The peer URLs of the members that have recently dialed this process.
    pub dialers: BTreeSet<String>,
}

/// One round's answers, sorted by whether they count.
#[derive(Clone, Debug, Default)]
pub struct Findings {
    /// The answers from the joiner's own cluster.
    pub answers: Vec<Answer>,
    /// Why other answers from the joiner's contacts were ignored.
    pub strangers: Vec<Stranger>,
    /// The URL of a stranger that has data, and might still be of the joiner's cluster. It forbids a
    /// bootstrap.
    pub doubt: Option<String>,
    /// Whether only the name of a seed ties the running members in `answers` to the joiner. Names such as `m1`
    /// recur in other clusters, so the joiner must not enter this one until it is listed there.
    pub is_unlisted: bool,
}

/// The evidence that a cluster, or a waiting process, belongs with the joiner; the weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Proof {
    /// The party has another token.
    Refuted,
    /// The party has the default token, or none.
    Lacking,
    /// As `Lacking`, but a seed answers under the name that `--initial-cluster` gives its URL.
    SeedName,
    /// As `SeedName`, and the party lists the joiner's name at the joiner's URL, or an operator has added that
    /// URL. This is the least that lets a joiner enter a running cluster.
    Listed,
    /// The party has the joiner's token, which is not the default.
    Token,
    /// The party has the id in the joiner's record. That outranks the token, which an operator may be
    /// changing.
    ClusterId,
}

/// The answers of one cluster's members, or of one waiting process; at least one.
struct Party {
    answers: Vec<Answer>,
    proof: Proof,
}

impl Party {
    fn is_cluster(&self) -> bool {
        self.answers[0].report.running.is_some()
    }

    /// Whether the joiner acts on these answers. It belongs to one cluster only, so a cluster must also
    /// have the best proof of all clusters. Waiting processes do not compete: each may be a fellow founder.
    fn is_believed(&self, best_cluster_proof: Option<Proof>) -> bool {
        let is_outranked = self.is_cluster() && Some(self.proof) != best_cluster_proof;
        self.proof >= Proof::SeedName && !is_outranked
    }
}

impl Findings {
    /// Notes why a contact's answer is ignored, and whether that contact forbids a bootstrap.
    fn note_ignored(&mut self, contacts: &Contacts, proof: Proof, Answer { url, report }: &Answer) {
        match proof {
            Proof::Refuted => self.strangers.push(Stranger::OtherToken(url.clone())),
            Proof::Lacking => {
                // The contact may hold this cluster's data after all. A bootstrap would then make a second
                // cluster.
                if !report.is_empty_joiner() {
                    self.doubt.get_or_insert_with(|| url.clone());
                }
                if let Some(Some(name)) = contacts.seeds.get(url) {
                    self.strangers.push(Stranger::OtherName(url.clone(), name.clone()));
                }
            }
            // Another cluster has a better proof, and the joiner turns to that one.
            Proof::SeedName | Proof::Listed | Proof::Token | Proof::ClusterId => {}
        }
    }
}

/// Finds a joiner's cluster.
#[derive(Debug)]
pub struct PeerFinder {
    identity: Identity,
    /// The URLs that the last round's answers named. The leader may be at one of them only.
    leads: BTreeSet<String>,
}

impl PeerFinder {
    /// Creates the peer finder of the joiner with this identity.
    pub fn new(identity: Identity) -> PeerFinder {
        PeerFinder { identity, leads: BTreeSet::new() }
    }

    /// The URLs to ask in the next round.
    pub fn urls(&self, contacts: &Contacts, record: &Record) -> BTreeSet<String> {
        let all = contacts.seeds.keys().chain(&contacts.dialers).chain(&record.peer_urls).chain(&self.leads);
        all.filter(|url| !self.identity.peer_urls.contains(url)).cloned().collect()
    }

    /// Judges the answers from [`PeerFinder::urls`].
    pub fn sift(&mut self, contacts: &Contacts, record: &Record, answers: Vec<Answer>) -> Findings {
        let parties = self.parties(contacts, record, answers);
        let best_cluster_proof =
            parties.iter().filter(|party| party.is_cluster()).map(|party| party.proof).max();

        let is_unlisted = best_cluster_proof == Some(Proof::SeedName);
        let mut findings = Findings { is_unlisted, ..Findings::default() };
        self.leads.clear();
        for party in parties {
            // An unproven party's other members may supply the proof in the next round.
            if party.proof != Proof::Refuted {
                self.leads.extend(party.answers.iter().flat_map(|answer| answer.report.urls().cloned()));
            }
            if party.is_believed(best_cluster_proof) {
                findings.answers.extend(party.answers);
                continue;
            }
            for answer in &party.answers {
                if self.is_contact(contacts, record, answer) {
                    findings.note_ignored(contacts, party.proof, answer);
                }
            }
        }
        findings
    }

    /// Groups the answers into parties, and drops the parties that have no connection to the joiner.
    fn parties(&self, contacts: &Contacts, record: &Record, answers: Vec<Answer>) -> Vec<Party> {
        let mut groups = BTreeMap::<u64, Vec<Answer>>::new();
        for answer in answers {
            let party_id = answer.report.cluster().unwrap_or(answer.report.id);
            groups.entry(party_id).or_default().push(answer);
        }
        let mut parties = Vec::new();
        for answers in groups.into_values() {
            if let Some(proof) = self.proof(contacts, record, &answers) {
                parties.push(Party { answers, proof });
            }
        }
        parties
    }

    /// What a party's answers prove; `None` if the party has neither the recorded cluster id nor a contact.
    fn proof(&self, contacts: &Contacts, record: &Record, party: &[Answer]) -> Option<Proof> {
        let own = &self.identity;
        let reports = || party.iter().map(|answer| &answer.report);
        if let Some(recorded) = record.cluster()
            && reports().any(|report| report.cluster() == Some(recorded))
        {
            return Some(Proof::ClusterId);
        }
        if !party.iter().any(|answer| self.is_contact(contacts, record, answer)) {
            return None;
        }

        // Members without autopilot report an empty token, which neither proves nor refutes.
        let tokens: Vec<&String> =
            reports().map(|report| &report.token).filter(|token| !token.is_empty()).collect();
        let has_same_token = tokens.contains(&&own.token);
        if has_same_token && own.has_own_token() {
            return Some(Proof::Token);
        }
        if !has_same_token && !tokens.is_empty() {
            return Some(Proof::Refuted);
        }

        if !party.iter().any(|answer| self.is_expected_seed(contacts, answer)) {
            return Some(Proof::Lacking);
        }
        // A member that an operator has added has no name until its first start.
        let is_joiner = |member: &Listed| {
            member.is_at(&own.peer_urls) && (member.name == own.name || member.name.is_empty())
        };
        let lists_joiner = reports().flat_map(Report::members).any(is_joiner);
        Some(if lists_joiner { Proof::Listed } else { Proof::SeedName })
    }

    /// Whether the answer is from a seed, a recorded URL, or a dialer that lists the joiner's name. Any
    /// other dialer is looking for a former owner of the joiner's address.
    fn is_contact(&self, contacts: &Contacts, record: &Record, Answer { url, report }: &Answer) -> bool {
        let knows_joiner = report.members().iter().any(|member| member.name == self.identity.name);
        contacts.seeds.contains_key(url)
            || record.peer_urls.contains(url)
            || (contacts.dialers.contains(url) && knows_joiner)
    }

    /// Whether the answer is from a seed's URL, and from the process that the joiner's settings expect
    /// there.
    fn is_expected_seed(&self, contacts: &Contacts, answer: &Answer) -> bool {
        let Answer { url, report } = answer;
        let Some(seed_name) = contacts.seeds.get(url) else { return false };
        // A member without autopilot does not report its name, so the name is looked up in its member list.
        let list = if report.has_autopilot() { &[][..] } else { report.members() };
        let listed_at_url = list.iter().find(|member| member.peer_urls.contains(url));
        let Some(name) = seed_name else {
            // An SRV record gives only a host name. A stranger at that host's address advertises another host
            // name.
            return listed_at_url.is_some()
                || answer.is_direct()
                || self.identity.founders.contains(&report.name);
        };
        match listed_at_url {
            Some(member) => member.name == *name,
            // A list may spell the URL differently, so the name may be anywhere in the list.
            None => report.name == *name || list.iter().any(|member| member.name == *name),
        }
    }
}
