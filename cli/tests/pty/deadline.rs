//! Waits that fail the test after [`PATIENCE`], where those of the standard library would hang.

use super::server::PATIENCE;
use oxetcd_testkit::poll;
use std::{
    io, mem,
    process::{Child, Command, ExitStatus, Output},
    sync::mpsc,
    thread,
    time::Duration,
};

/// Runs a blocking call on a thread, which is abandoned on timeout.
#[track_caller]
pub(crate) fn in_time<T: Send + 'static>(call: impl FnOnce() -> T + Send + 'static) -> T {
    let (sender, result) = mpsc::channel();
    thread::spawn(move || drop(sender.send(call())));
    result.recv_timeout(PATIENCE).expect("the call returns in time")
}

/// Waits for the exit of `child`, and kills it on timeout.
#[track_caller]
pub(crate) fn exit_in_time(mut child: Child) -> ExitStatus {
    let Some(status) = wait_for_exit(&mut child) else {
        let _ = (child.kill(), child.wait());
        panic!("no exit within {PATIENCE:?}");
    };
    status
}

/// Waits for the exit of `child`. Returns `None` on timeout.
pub(crate) fn wait_for_exit(child: &mut Child) -> Option<ExitStatus> {
    poll::retry(PATIENCE, Duration::from_millis(10), || child.try_wait().expect("it is our child").ok_or(()))
        .ok()
}

pub(crate) trait OutputInTime {
    /// [`Command::output`] with a deadline.
    fn output_in_time(&mut self) -> io::Result<Output>;
}

impl OutputInTime for Command {
    #[track_caller]
    fn output_in_time(&mut self) -> io::Result<Output> {
        // The thread may outlive this call, so it must own the command.
        let mut command = mem::replace(self, Command::new(""));
        let (output, command) = in_time(move || (command.output(), command));
        *self = command;
        output
    }
}
