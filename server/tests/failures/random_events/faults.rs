//! Accidents: members that are killed, paused or cut off, and data directories that are lost, copied or old.

use super::{Life, features::Feature};
use crate::{
    harness::{
        cluster::copy_dir,
        network::{Fault, Index},
    },
    recovery::lost_entries::WAY_OUT,
};
use std::fs;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trouble {
    Dead,
    Paused,
    /// The member is cut off from all others.
    Alone(Fault),
    /// The member hears the others, but they do not hear it.
    Mute,
    /// The others hear the member, but it does not hear them.
    Deaf,
}

const TROUBLES: [Trouble; 6] = [
    Trouble::Dead,
    Trouble::Paused,
    Trouble::Alone(Fault::Silent),
    Trouble::Alone(Fault::Refused),
    Trouble::Mute,
    Trouble::Deaf,
];

impl Life {
    /// Lets the clients work while a minority of the members is in trouble.
    pub(super) async fn outage(&mut self, troubles: &[(Index, Trouble)]) {
        for (index, trouble) in troubles {
            self.harm(*index, *trouble);
        }
        let away: Vec<Index> = troubles.iter().map(|(index, _)| *index).collect();
        self.work(&away).await;
        if let [(_, Trouble::Dead)] = troubles {
            self.follow_doctor().await;
        }
        self.cluster.heal();
        for (index, trouble) in troubles {
            match trouble {
                Trouble::Dead => self.cluster.restart(*index).await,
                Trouble::Paused => self.cluster.member(*index).resume(),
                Trouble::Alone(_) | Trouble::Mute | Trouble::Deaf => {}
            }
        }
    }

    pub(super) async fn two_outages(&mut self, first: Index) {
        self.grow_to(5).await;
        self.publish_endpoints();
        let second = self.any_but(&[first]);
        let troubles = [first, second].map(|index| (index, TROUBLES[self.rng.usize(..TROUBLES.len())]));
        eprintln!("          {troubles:?}");
        self.outage(&troubles).await;
        let removed = [self.any_but(&[first, second]), second];
        for index in removed {
            self.remove_member(index).await;
        }
    }

    pub(super) async fn serve_through_replica(&mut self, leader: Index) {
        let replica = self.cluster.register(&self.shell.server(), true).await;
        self.configure(replica, true);
        self.cluster.member(replica).flags.push("--replica".to_owned());
        self.cluster.restart(replica).await;
        self.publish_endpoints();
        self.work(&self.cluster.others(&[replica])).await;
        for index in [leader, replica] {
            let trouble = TROUBLES[self.rng.usize(..TROUBLES.len())];
            eprintln!("          m{index}: {trouble:?}");
            self.outage(&[(index, trouble)]).await;
        }
        self.check_model().await;
        assert_eq!(self.cluster.member(replica).metric("oxetcd_is_replica", ""), 1.0, "it was promoted");
        self.remove_member(replica).await;
    }

    fn harm(&mut self, index: Index, trouble: Trouble) {
        let others = self.cluster.others(&[index]).into_iter();
        let network = self.cluster.network.clone();
        match trouble {
            Trouble::Dead => self.cluster.kill(index),
            Trouble::Paused => self.cluster.member(index).pause(),
            Trouble::Alone(fault) => self.cluster.isolate(index, fault),
            Trouble::Mute => others.for_each(|other| network.cut_one_way(index, other, Fault::Silent)),
            Trouble::Deaf => others.for_each(|other| network.cut_one_way(other, index, Fault::Silent)),
        }
    }

    pub(super) async fn wipe(&mut self, index: Index) {
        self.cluster.wipe(index);
        let was_noticed = self.start_on_lost_data(index).await;
        assert!(was_noticed || self.has(Feature::Autopilot), "m{index} serves without its data");
    }

    pub(super) async fn start_clone(&mut self, index: Index) {
        self.cluster.member(index).terminate().await;
        let clone = self.cluster.copy_of(index).await;
        self.come_back(index).await;
        // If a busy original misses the clone's probe, the leader exposes the clone's older log instead.
        let refusals = ["would vote twice", "has lost acknowledged log entries"];
        assert!(self.is_refused(clone, &refusals).await, "a clone serves beside m{index}");
        self.cluster.discard(clone);
    }

    pub(super) async fn revert_to_old_copy(&mut self, index: Index) {
        let data_dir = self.cluster.member(index).data_dir();
        let old = data_dir.with_file_name("old");
        self.cluster.member(index).terminate().await;
        copy_dir(&data_dir, &old);
        self.come_back(index).await;
        self.cluster.kill(index);
        self.work(&[index]).await;
        fs::remove_dir_all(&data_dir).expect("removed");
        fs::rename(&old, &data_dir).expect("moved");
        // A leader that was elected since does not count on the lost entries, and sends them again. So the
        // member may serve.
        self.start_on_lost_data(index).await;
    }

    /// Starts a member that has lost entries. If it refuses to serve, removes it with the command in its
    /// message, and returns true. With autopilot, it rejoins by itself.
    async fn start_on_lost_data(&mut self, index: Index) -> bool {
        if self.has(Feature::Autopilot) {
            self.cluster.member(index).launch();
            return false;
        }
        if !self.is_refused(index, &[WAY_OUT]).await {
            return false;
        }
        let log = self.cluster.discard(index).log();
        let removal = log.split('`').find(|quoted| quoted.starts_with("etcdctl member remove"));
        self.shell.endpoints = self.urls();
        self.shell.insist(removal.expect("the message has a command")).await;
        true
    }

    /// Starts our server on data that it may have to refuse with one of these texts, and returns whether it has.
    async fn is_refused(&mut self, index: Index, texts: &[&str]) -> bool {
        self.configure(index, true);
        let member = self.cluster.member(index);
        member.launch();
        let Err(status) = member.ready_or_ended().await else { return false };
        let log = member.log();
        assert!(
            !status.success() && texts.iter().any(|text| log.contains(text)),
            "m{index} ended otherwise: {status}"
        );
        true
    }
}
