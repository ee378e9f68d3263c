//! Restores and forced starts, as the manual describes them. Both lose writes that clients have seen, and neither
//! may use the revisions of those writes again.

use super::{Life, features::Feature, members::MIN_SIZE, model::Model};
use crate::harness::{ask, network::Index, verdict::ask_until};
use std::{fs, path::Path};

/// A snapshot file in the shell's directory, and what it holds.
#[derive(Clone)]
pub(super) struct Backup {
    pub(super) file: String,
    pub(super) model: Model,
}

impl Life {
    pub(super) async fn back_up(&mut self) {
        let file = format!("backup{}.db", self.unique());
        let url = self.our_urls().remove(0);
        self.shell.insist(&format!("ETCDCTL_ENDPOINTS={url} etcdctl snapshot save {file}")).await;
        self.backups.push(Backup { file, model: self.model.clone() });
    }

    pub(super) async fn restore_any_backup(&mut self) {
        let backup = self.rng.choice(&self.backups).expect("a life begins with a backup").clone();
        self.restore(backup).await;
    }

    pub(super) async fn restore(&mut self, backup: Backup) {
        // The restore must undo these writes.
        self.work(&[]).await;
        self.stop_load().await;
        self.kill_all();
        for index in self.cluster.indices().split_off(MIN_SIZE) {
            self.cluster.discard(index);
        }
        self.model = backup.model;
        match self.has(Feature::Postgres) {
            true => self.restore_into_new_schema(&backup.file).await,
            false => self.restore_one_member_late(&backup.file).await,
        }
    }

    fn kill_all(&mut self) {
        for index in self.cluster.indices() {
            if self.cluster.member(index).is_running() {
                self.cluster.kill(index);
            }
        }
        self.publish_endpoints();
    }

    async fn restore_into_new_schema(&mut self, file: &str) {
        let (server, url) = self.database.as_mut().expect("the life is on PostgreSQL");
        *url = server.url();
        self.shell.insist(&format!("etcdutl snapshot restore {file} --datastore-endpoint '{url}'")).await;
        for index in self.cluster.indices() {
            self.configure(index, true);
        }
        self.cluster.launch_all().await;
    }

    /// Restores two members, which must serve by themselves, and then the third. In a mixed cluster, the
    /// third runs etcd, and either tool restores it.
    async fn restore_one_member_late(&mut self, file: &str) {
        let late = self.any_but(&[]);
        let early = self.cluster.others(&[late]);
        for index in &early {
            self.configure(*index, true);
            self.restore_member(*index, Path::new("etcdutl"), file).await;
        }
        self.cluster.start_together(&early).await;
        self.publish_endpoints();
        let revision = self.mark().await;

        let official = self.official.clone().filter(|_| self.has(Feature::Official));
        self.configure(late, official.is_none());
        let official_tool =
            official.map(|server| server.with_file_name("etcdutl")).filter(|_| self.rng.bool());
        self.restore_member(late, official_tool.as_deref().unwrap_or(Path::new("etcdutl")), file).await;
        self.cluster.restart(late).await;
        let url = self.cluster.member(late).url();
        let reached = ask_until(|| ask::get(&url, "mark")).await.header.unwrap_or_default().revision;
        assert!(reached >= revision, "m{late} serves revision {reached}, but the others are at {revision}");
    }

    async fn restore_member(&mut self, index: Index, tool: &Path, file: &str) {
        let members = self.cluster.initial_cluster();
        let backend = self.features.backend_flag().unwrap_or_default();
        let member = self.cluster.member(index);
        fs::remove_dir_all(member.data_dir()).expect("removed");
        let command = format!(
            "{} snapshot restore {file} --data-dir {} --name {} --initial-advertise-peer-urls {} \
             --initial-cluster {members} --initial-cluster-token restored-{file} {backend}",
            tool.display(),
            member.data_dir().display(),
            member.name,
            member.peer_url(),
        );
        self.shell.insist(&command).await;
    }

    /// Forces a new cluster from a member, or a database, that lacks the last writes.
    pub(super) async fn force_new_cluster(&mut self) {
        self.stop_load().await;
        let ours = self.ours();
        let survivor = self.rng.choice(ours).expect("a member of ours");
        let old_database = self.database.as_ref().map(|(server, _)| server.backup());
        self.cluster.kill(survivor);
        // Clients see this revision, but the survivor lacks it.
        self.mark().await;
        self.kill_all();
        if let (Some((server, _)), Some(old_database)) = (&self.database, &old_database) {
            server.restore(old_database);
        } else {
            for lost in self.cluster.others(&[survivor]) {
                self.cluster.discard(lost);
            }
        }
        self.cluster.member(survivor).flags.push("--force-new-cluster".to_owned());
        self.cluster.restart(survivor).await;
        self.configure(survivor, true);
        self.mark().await;
        // On PostgreSQL, the other members only have to start again.
        let others = self.cluster.others(&[survivor]);
        self.cluster.start_together(&others).await;
    }
}
