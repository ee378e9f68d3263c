//! A real PostgreSQL server in a temporary directory, or the database named by `OXETCD_TEST_POSTGRES_URL`.
//! With `OXETCD_TEST_CITUS=1`, the temporary server coordinates two workers; the extension must be installed.
//! `OXETCD_TEST_POSTGRES_BIN` names a directory with other server programs.

mod citus;
mod faulty;
mod pooler;
mod programs;

pub use faulty::FaultyPostgres;
pub use pooler::Pooler;

use crate::{Process, Signal, free_port, skip};
use citus::Workers;
use programs::{command, give, output, run};
use std::{
    env, fs,
    hash::{BuildHasher, RandomState},
    os::unix::{fs::PermissionsExt, process::CommandExt},
    path::{Path, PathBuf},
    process::Command,
    sync::{Arc, Mutex, PoisonError},
};
use tempfile::TempDir;

const EXTERNAL_URL: &str = "OXETCD_TEST_POSTGRES_URL";
const WITH_CITUS: &str = "OXETCD_TEST_CITUS";
const SETTINGS: &str = "listen_addresses = '127.0.0.1'\nshared_buffers = 32MB\nmax_connections = 200\n\
                        dynamic_shared_memory_type = mmap\nwal_retrieve_retry_interval = 100ms\n";

/// A database `etcd`, owned by the role `etcd`, which is no superuser and authenticates with SCRAM.
///
/// Methods panic if they fail. Only [`Postgres::url`] and [`Postgres::sql`] work on an external database.
pub struct Postgres(Kind);

enum Kind {
    Local(Local),
    /// The URL, and the schemas to drop afterwards.
    External(String, Mutex<Vec<String>>),
}

struct Local {
    process: Mutex<Process>,
    port: u16,
    dir: TempDir,
    /// The workers of a Citus coordinator, shared with its standbys.
    workers: Arc<Workers>,
}

/// A copy of a server's files.
pub struct Backup(TempDir);

impl Postgres {
    /// The password of the role `etcd`.
    pub const PASSWORD: &str = "etcd-test-password";

    /// Whether PostgreSQL's server programs are installed.
    pub fn is_installed() -> bool {
        programs::directory().is_some()
    }

    /// The database of `OXETCD_TEST_POSTGRES_URL`, or else a temporary one: Citus with `OXETCD_TEST_CITUS`,
    /// and otherwise [`Postgres::start`].
    pub fn any() -> Option<Postgres> {
        match env::var(EXTERNAL_URL) {
            Ok(url) if !url.is_empty() => Some(Postgres(Kind::External(url, Mutex::default()))),
            _ if env::var_os(WITH_CITUS).is_some_and(|value| !value.is_empty()) => {
                let coordinator = Postgres::init(citus::SETTINGS, "scram-sha-256");
                let workers = Workers::start(&coordinator);
                Some(coordinator.with_workers(Arc::new(workers)))
            }
            _ => Postgres::start(),
        }
    }

    /// Starts a new server on a free port. If PostgreSQL is not installed, calls [`skip`].
    pub fn start() -> Option<Postgres> {
        if !Postgres::is_installed() {
            skip("needs PostgreSQL's server programs");
            return None;
        }
        Some(Postgres::init("", "scram-sha-256"))
    }

    /// Starts a new server with more `settings`, whose TCP clients authenticate by `method`.
    fn init(settings: &str, method: &str) -> Postgres {
        let dir = server_dir();
        let data = dir.path().join("data");
        let options = ["--no-sync", "--auth-local=trust", "--auth-host", method, "--wal-segsize=4"];
        run(command("initdb").args(options).args(["-U", "postgres", "-E", "UTF8", "--locale=C"]).arg(&data));
        fs::write(data.join("postgresql.conf"), [SETTINGS, settings].concat())
            .expect("the directory is writable");
        let postgres = Postgres::serve(dir, free_port());
        let role = format!("CREATE ROLE etcd LOGIN PASSWORD '{}'", Postgres::PASSWORD);
        run(postgres.local().psql("postgres", &role).args(["-c", "CREATE DATABASE etcd OWNER etcd"]));
        postgres
    }

    fn with_workers(mut self, workers: Arc<Workers>) -> Postgres {
        if let Kind::Local(local) = &mut self.0 {
            local.workers = workers;
        }
        self
    }

    fn serve(dir: TempDir, port: u16) -> Postgres {
        let mut server = command("postgres");
        server.arg("-D").arg(dir.path().join("data")).arg("-k").arg(dir.path()).arg(format!("--port={port}"));
        // Ctrl-C in a terminal must not stop it before its clients.
        server.process_group(0);
        let local = Local { process: Mutex::new(Process::spawn(server)), port, dir, workers: Arc::default() };
        local.wait_until_ready();
        Postgres(Kind::Local(local))
    }

    /// Whether this process has started the server.
    pub fn is_temporary(&self) -> bool {
        matches!(self.0, Kind::Local(_))
    }

    fn local(&self) -> &Local {
        match &self.0 {
            Kind::Local(local) => local,
            Kind::External(..) => panic!("an external database cannot be controlled: use Postgres::start"),
        }
    }

    /// A URL with the password and a schema that does not exist yet. It ends with `schema=NAME`.
    pub fn url(&self) -> String {
        match &self.0 {
            Kind::Local(local) => Postgres::url_at(&[local.port]),
            Kind::External(url, schemas) => {
                let schema = fresh_schema();
                schemas.lock().unwrap_or_else(PoisonError::into_inner).push(schema.clone());
                format!("{url}{}schema={schema}", if url.contains('?') { '&' } else { '?' })
            }
        }
    }

    /// Like [`Postgres::url`], for these ports of 127.0.0.1: a primary and its standby, or a proxy.
    pub fn url_at(ports: &[u16]) -> String {
        let hosts: Vec<String> = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
        format!("postgres://etcd:{}@{}/etcd?schema={}", Postgres::PASSWORD, hosts.join(","), fresh_schema())
    }

    /// The schema of a URL from [`Postgres::url`].
    pub fn schema_of(url: &str) -> &str {
        url.rsplit_once("schema=").expect("the URL has a schema").1
    }

    /// The TCP port on 127.0.0.1.
    pub fn port(&self) -> u16 {
        self.local().port
    }

    /// The process id of the postmaster.
    pub fn pid(&self) -> u32 {
        self.local().process().pid()
    }

    /// What the server has logged so far.
    pub fn log(&self) -> String {
        self.local().process().log()
    }

    /// The directory of the Unix socket, on which every role is trusted.
    pub fn socket_dir(&self) -> &Path {
        self.local().dir.path()
    }

    /// Runs SQL in the database `etcd`, as a superuser unless it is external. Returns a line per row, with
    /// `|` between columns.
    #[track_caller]
    pub fn sql(&self, sql: &str) -> String {
        match &self.0 {
            Kind::Local(local) => run(&mut local.psql("etcd", sql)),
            Kind::External(url, _) => run(psql(sql).arg(url)),
        }
    }

    /// Waits until a query returns true.
    pub fn wait_for(&self, query: &str) {
        let local = self.local();
        let holds = || output(&mut local.psql("etcd", query)).is_ok_and(|row| row == "t").then_some(());
        local.process().wait_until(holds).unwrap_or_else(|error| panic!("waiting for {query}: {error}"));
    }

    /// Writes a file that only the server can read, such as `pg_hba.conf` or `server.key`, to its data
    /// directory.
    pub fn write_file(&self, name: &str, content: impl AsRef<[u8]>) -> PathBuf {
        let path = self.local().dir.path().join("data").join(name);
        fs::write(&path, content).expect("the directory is writable");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).expect("the file was just written");
        give(&path);
        path
    }

    /// Shuts the server down cleanly, disconnecting its clients.
    pub fn stop(&self) {
        self.local().exit(Signal::INT);
    }

    /// Stops the server without a checkpoint, so that its next startup is a crash recovery.
    pub fn kill(&self) {
        self.local().exit(Signal::QUIT);
    }

    /// Kills the server if it is running, starts it on the same port, and waits until it accepts connections.
    pub fn restart(&self) {
        self.kill();
        self.local().process().restart().expect("the program ran before");
        self.local().wait_until_ready();
    }

    /// Starts a standby, and makes every commit of this server wait for it.
    pub fn synchronous_standby(&self) -> Postgres {
        self.synchronous_standby_at(free_port())
    }

    fn synchronous_standby_at(&self, port: u16) -> Postgres {
        let dir = server_dir();
        let mut backup = command("pg_basebackup");
        backup.args(["--write-recovery-conf", "--no-sync", "--checkpoint=fast", "-U", "postgres", "-h"]);
        backup.arg(self.socket_dir()).args(["-p", &self.port().to_string(), "-D"]);
        run(backup.arg(dir.path().join("data")));
        let standby = Postgres::serve(dir, port).with_workers(self.local().workers.clone());
        self.sql("ALTER SYSTEM SET synchronous_standby_names = '*'");
        self.sql("SELECT pg_reload_conf()");
        self.wait_for("SELECT count(*) = 1 FROM pg_stat_replication WHERE sync_state = 'sync'");
        standby
    }

    /// Makes this standby a primary. The old primary should be stopped first.
    pub fn promote(&self) {
        assert_eq!(self.sql("SELECT pg_promote(true, 150)"), "t");
    }

    /// Replaces one of this Citus coordinator's workers by its standby, a different one each time. Does
    /// nothing without workers.
    pub fn fail_over_worker(&self) {
        self.local().workers.fail_over(self);
    }

    fn has_workers(&self) -> bool {
        !self.local().workers.is_empty()
    }

    /// Stops the server, copies its files, and starts it again.
    pub fn backup(&self) -> Backup {
        let backup = Backup(server_dir());
        self.stop();
        copy_data(self.socket_dir(), backup.0.path());
        self.restart();
        backup
    }

    /// Restarts the server on the files of a backup, so that it goes back in time.
    pub fn restore(&self, backup: &Backup) {
        self.kill();
        fs::remove_dir_all(self.socket_dir().join("data")).expect("the directory is writable");
        copy_data(backup.0.path(), self.socket_dir());
        self.restart();
    }

    /// Starts PgBouncer in transaction mode in front of this server, and returns it with its port. If it is
    /// not installed, calls [`skip`].
    pub fn pgbouncer(&self) -> Option<(Process, u16)> {
        let port = free_port();
        pooler::configure(self.socket_dir(), port, self.port(), 4);
        Some((pooler::spawn(self.socket_dir())?, port))
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        match &mut self.0 {
            // SIGKILL would leave its shared memory behind.
            Kind::Local(local) => local.exit(Signal::QUIT),
            Kind::External(url, schemas) => {
                for schema in schemas.get_mut().unwrap_or_else(PoisonError::into_inner) {
                    let _ = output(psql(&format!("DROP SCHEMA IF EXISTS {schema} CASCADE")).arg(&url));
                }
            }
        }
    }
}

impl Local {
    fn process(&self) -> std::sync::MutexGuard<'_, Process> {
        self.process.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn psql(&self, database: &str, sql: &str) -> Command {
        let mut psql = psql(sql);
        psql.args(["-U", "postgres", "-d", database, "-p", &self.port.to_string(), "-h"])
            .arg(self.dir.path());
        psql
    }

    fn wait_until_ready(&self) {
        // The eighth line of the lock file is the server's state; the first tells a stale file from the
        // current one.
        let process = self.process();
        let is_ready = || {
            let file = fs::read_to_string(self.dir.path().join("data/postmaster.pid")).ok()?;
            let lines: Vec<&str> = file.lines().map(str::trim).collect();
            (*lines.get(7)? == "ready" && lines[0] == process.pid().to_string()).then_some(())
        };
        process.wait_until(is_ready).unwrap_or_else(|error| panic!("PostgreSQL did not start: {error}"));
    }

    fn exit(&self, signal: Signal) {
        let process = self.process();
        process.signal(signal);
        process.wait();
    }
}

fn psql(sql: &str) -> Command {
    let mut psql = command("psql");
    psql.args(["--no-psqlrc", "--quiet", "--no-align", "--tuples-only", "-v", "ON_ERROR_STOP=1", "-c", sql]);
    psql
}

fn fresh_schema() -> String {
    format!("test_{:016x}", RandomState::new().hash_one(()))
}

fn server_dir() -> TempDir {
    let dir = tempfile::Builder::new().prefix("postgres-").tempdir().expect("a temporary directory");
    give(dir.path());
    dir
}

fn copy_data(from: &Path, to: &Path) {
    run(Command::new("cp").arg("-a").arg(from.join("data")).arg(to));
}
