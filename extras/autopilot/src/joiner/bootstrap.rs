//! Bootstraps a new cluster, when no running member answers.
//!
//! The *founders* are the initial members that the flags name. The danger is to bootstrap twice: a second,
//! empty cluster would take the clients of one that is merely down. So a bootstrap is a handshake through the
//! reports that the processes fetch from each other in each round:
//!
//! 1. Each empty founder *offers* a random member id, which it keeps across restarts.
//! 2. A founder that sees only empty processes *consents*: it reports the id of the first founder by name.
//! 3. Once all other founders consent to its id, the first founder creates the cluster from the offered ids.
//! 4. The other founders find their ids in its member list, and start as any [joining](super::joining) member
//!    does.
//!
//! Consent names an id because the first founder may lose its disk after step 3. It then offers another id,
//! and needs everybody's consent again. A founder that is about to start in the earlier cluster does not give
//! it.

use super::Joiner;
use crate::{Answer, Findings, Listed, Report, Seat, Wait};
use std::{iter, time::Duration};

/// How long a founder waits before it consents. If all founders were wiped, the other members of their
/// running cluster dial them within that time, and so prevent a second cluster.
const LISTEN: Duration = Duration::from_millis(1500);

/// The founders in one round, each list in the order of their names.
#[derive(Default)]
struct InitialMembers<'a> {
    /// This process, and the founders that have answered at their advertised URLs.
    present: Vec<&'a Report>,
    /// The names of the rest.
    silent: Vec<String>,
}

impl Joiner {
    /// Records the id that this founder offers. An earlier offer stands, because a bootstrap may already
    /// count on it. An offer under another name does not: the disk is then a clone of another founder's.
    pub(super) fn offer_id(&mut self) {
        if self.record.offered_by == self.identity.name {
            self.id = self.record.id;
        } else {
            self.record.id = self.id;
            self.record.offered_by = self.identity.name.clone();
        }
    }

    /// Runs one round of the handshake. Only the first founder ever gets a [`Seat`] here: its id and member
    /// list in the new cluster.
    pub(super) fn try_bootstrap(&mut self, now: Duration, findings: &Findings) -> Result<Seat, Wait> {
        let own = self.report();
        check_no_data_exists(&own, findings)?;
        if !self.is_initial_member() {
            return Err(Wait::NotAnInitialMember);
        }
        let InitialMembers { present, silent } = self.find_initial_members(&own, &findings.answers)?;
        // Step 2: consent. It is safe to give while others are silent, since step 3 needs everybody's.
        if let Some(first) = present.first()
            && first.name == self.identity.founders[0]
            && now >= LISTEN
        {
            debug_assert!(self.is_empty(), "only an empty process consents to a bootstrap");
            self.first_initial_member = Some(first.id);
        }
        // A majority is not enough: a silent founder may hold the data of an existing cluster.
        if !silent.is_empty() {
            return Err(Wait::SilentInitialMembers(silent));
        }
        if !self.has_consent_of_all(&present) {
            return Err(Wait::Bootstrap);
        }
        debug_assert_eq!(
            present.len(),
            self.identity.founders.len(),
            "a bootstrap needs every initial member"
        );
        Ok(self.bootstrap_seat(&present))
    }

    /// Looks for each founder among the answers.
    fn find_initial_members<'a>(
        &self,
        own: &'a Report,
        answers: &'a [Answer],
    ) -> Result<InitialMembers<'a>, Wait> {
        let mut founders = InitialMembers::default();
        for name in &self.identity.founders {
            let claimants: Vec<&Report> =
                all_reports(own, answers).filter(|report| report.name == *name).collect();
            // Two processes with one name, or two different lists of founders, could each make two processes
            // take themselves for the first founder.
            let is_name_shared = claimants.iter().any(|report| report.id != claimants[0].id);
            if is_name_shared || !claimants.iter().all(|report| self.has_same_initial_members(report)) {
                return Err(Wait::OtherSettings(name.clone()));
            }
            // The advertised URLs go into the member list, so a founder must be reachable there.
            match answers.iter().find(|answer| answer.report.name == *name && answer.is_direct()) {
                Some(answer) => founders.present.push(&answer.report),
                None if *name == own.name => founders.present.push(own),
                None => founders.silent.push(name.clone()),
            }
        }
        Ok(founders)
    }

    fn has_same_initial_members(&self, report: &Report) -> bool {
        report.waiting.as_ref().is_none_or(|waiting| waiting.founders == self.identity.founders)
    }

    /// Whether this process is the first of the `founders`, and all others have consented to its current id.
    fn has_consent_of_all(&self, founders: &[&Report]) -> bool {
        let consents = |report: &&Report| {
            report.waiting.as_ref().is_none_or(|waiting| waiting.first_initial_member == self.id)
        };
        self.first_initial_member == Some(self.id) && founders[1..].iter().all(consents)
    }

    /// This process's seat in a new cluster whose voters are the `founders`.
    fn bootstrap_seat(&self, founders: &[&Report]) -> Seat {
        let voter = |report: &&Report| Listed {
            id: report.id,
            name: report.name.clone(),
            peer_urls: report.peer_urls.clone(),
            ..Listed::default()
        };
        let members: Vec<Listed> = founders.iter().map(voter).collect();
        Seat { id: self.id, cluster_id: self.cluster_id_for(&members), members, is_initial_member: true }
    }

    /// The id that a cluster gets if exactly these members bootstrap it.
    pub(super) fn cluster_id_for(&self, members: &[Listed]) -> u64 {
        let ids: Vec<u64> = members.iter().map(|member| member.id).collect();
        (self.identity.cluster_id_of)(&ids)
    }
}

/// Forbids a bootstrap if any process that may be of this cluster holds or has held data. The cluster may
/// only be down, and a new, empty one would take its place.
fn check_no_data_exists(own: &Report, findings: &Findings) -> Result<(), Wait> {
    if let Some(report) = all_reports(own, &findings.answers).find(|report| !report.is_empty_joiner()) {
        return Err(Wait::NotEmpty(report.name.clone()));
    }
    match &findings.doubt {
        Some(url) => Err(Wait::Unproven(url.clone())),
        None => Ok(()),
    }
}

fn all_reports<'a>(own: &'a Report, answers: &'a [Answer]) -> impl Iterator<Item = &'a Report> {
    iter::once(own).chain(answers.iter().map(|answer| &answer.report))
}
