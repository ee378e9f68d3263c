//! Spawns children that die with this process, even if it is killed and runs no destructor.

use crate::port;
use std::{
    io,
    process::{Child, Command},
    sync::mpsc,
    thread,
};

/// Spawns one command, any number of times.
///
/// Linux sends the parent-death signal when the spawning *thread* exits, and callers may be short-lived
/// threads. So each command has a thread that lives as long as this handle. It inherits the creator's
/// scheduling policy and CPU affinity.
pub(crate) struct Spawner(mpsc::Sender<mpsc::Sender<io::Result<Child>>>);

impl Spawner {
    pub(crate) fn new(mut command: Command) -> Spawner {
        #[cfg(target_os = "linux")]
        kill_on_parent_death(&mut command);
        let (spawner, requests) = mpsc::channel::<mpsc::Sender<_>>();
        thread::spawn(move || {
            for reply in requests {
                let _ = reply.send(port::without_probes(|| command.spawn()));
            }
        });
        Spawner(spawner)
    }

    pub(crate) fn spawn(&self) -> io::Result<Child> {
        let (reply, child) = mpsc::channel();
        self.0.send(reply).expect("the thread outlives this handle");
        child.recv().expect("the thread answers every request")
    }
}

#[cfg(target_os = "linux")]
#[allow(unsafe_code)]
fn kill_on_parent_death(command: &mut Command) {
    use rustix::process::{Signal, set_parent_process_death_signal};
    use std::os::unix::process::CommandExt;
    // SAFETY: the closure makes one system call. It neither allocates nor takes a lock.
    unsafe { command.pre_exec(|| Ok(set_parent_process_death_signal(Some(Signal::KILL))?)) };
}
