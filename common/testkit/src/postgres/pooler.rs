//! PgBouncer in transaction mode.

use super::{Postgres, programs, server_dir};
use crate::{Process, Signal, free_port, skip};
use std::{
    env, fs,
    path::Path,
    sync::{Arc, Mutex, PoisonError},
    thread,
    time::Duration,
};
use tempfile::TempDir;

/// A PgBouncer that outlives the servers behind it. It is restarted if it exits, as 1.18 does when a client
/// is killed while it cancels a query.
pub struct Pooler {
    process: Arc<Mutex<Process>>,
    port: u16,
    dir: TempDir,
}

impl Pooler {
    /// Starts one in front of `server`. If it is not installed, calls [`skip`].
    pub fn start(server: &Postgres) -> Option<Pooler> {
        let dir = server_dir();
        let port = free_port();
        configure(dir.path(), port, server.port(), POOL_SIZE);
        let process = Arc::new(Mutex::new(spawn(dir.path())?));
        let supervised = Arc::downgrade(&process);
        thread::spawn(move || {
            while let Some(process) = supervised.upgrade() {
                restart_if_exited(&mut process.lock().unwrap_or_else(PoisonError::into_inner));
                drop(process);
                thread::sleep(Duration::from_millis(100));
            }
        });
        Some(Pooler { process, port, dir })
    }

    /// Its TCP port on 127.0.0.1.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Sends later transactions to `server`. Its clients stay connected.
    pub fn repoint(&self, server: &Postgres) {
        configure(self.dir.path(), self.port, server.port(), POOL_SIZE);
        self.process.lock().unwrap_or_else(PoisonError::into_inner).signal(Signal::HUP);
    }
}

fn restart_if_exited(process: &mut Process) {
    if let Some(status) = process.status() {
        eprintln!("restarting PgBouncer after {status}");
        process.restart().expect("the program ran before");
    }
}

/// PgBouncer's default.
const POOL_SIZE: usize = 20;

pub(super) fn configure(dir: &Path, port: u16, server: u16, pool_size: usize) {
    let users = dir.join("pgbouncer.users");
    let settings = format!(
        "[databases]\netcd = host=127.0.0.1 port={server}\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\n\
         unix_socket_dir =\nauth_type = scram-sha-256\nauth_file = {}\npool_mode = transaction\n\
         default_pool_size = {pool_size}\nserver_round_robin = 1\nserver_reset_query_always = 1\nserver_login_retry = 1\n",
        users.display()
    );
    for (path, content) in
        [(users, format!("\"etcd\" \"{}\"\n", Postgres::PASSWORD)), (dir.join("pgbouncer.ini"), settings)]
    {
        fs::write(&path, content).expect("the directory is writable");
        programs::give(&path);
    }
}

pub(super) fn spawn(dir: &Path) -> Option<Process> {
    let path = env::var_os("PATH").unwrap_or_default();
    let mut programs = env::split_paths(&path).chain(["/usr/sbin".into()]).map(|dir| dir.join("pgbouncer"));
    let Some(program) = programs.find(|program| program.is_file()) else {
        skip("needs pgbouncer");
        return None;
    };
    let mut pgbouncer = programs::unprivileged(&program);
    pgbouncer.arg(dir.join("pgbouncer.ini"));
    let process = Process::spawn(pgbouncer);
    process.wait_for_log("process up");
    Some(process)
}
