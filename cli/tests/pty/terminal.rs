//! A terminal with a program in it, etcdctl mostly.

use super::{
    deadline::wait_for_exit,
    server::{ETCDCTL, PATIENCE, Server},
};
use pty_process::{
    Size,
    blocking::{Command, Pty, open},
};
use std::{
    io::{Read as _, Write as _},
    path::Path,
    process::{Child, ExitStatus},
    sync::{Arc, mpsc},
    time::Instant,
};

/// A program on a pseudo-terminal. Its output is recorded, and matched in order.
pub(crate) struct Terminal {
    child: Child,
    pty: Arc<Pty>,
    arriving: mpsc::Receiver<Vec<u8>>,
    screen: String,
    /// Offset of the first output that is not matched yet.
    seen: usize,
}

impl Terminal {
    pub(crate) fn open(server: &Server, args: &[&str]) -> Self {
        Terminal::open_with(server, args, &[])
    }

    /// With these variables in its environment.
    pub(crate) fn open_with(server: &Server, args: &[&str], environment: &[(&str, &str)]) -> Self {
        let args = [&["--command-timeout=100s", "--endpoints", server.endpoint()], args].concat();
        Terminal::run(ETCDCTL, &args, server.dir.path(), environment)
    }

    /// Any program, in this directory and with these variables added to its environment. `TERM` is not
    /// inherited.
    pub(crate) fn run(program: &str, args: &[&str], directory: &Path, environment: &[(&str, &str)]) -> Self {
        super::signals::restore_interrupt();
        let (pty, pts) = open().expect("a pseudo-terminal can be had");
        pty.resize(Size::new(24, 120)).expect("it can be resized");
        let child = Command::new(program)
            .args(args)
            .current_dir(directory)
            .env_remove("NO_COLOR")
            .env_remove("TERM")
            .envs(environment.iter().copied())
            .spawn(pts)
            .unwrap_or_else(|error| panic!("{program} cannot be started: {error}"));
        let pty = Arc::new(pty);
        let (sender, arriving) = mpsc::channel();
        let screen = pty.clone();
        std::thread::spawn(move || {
            let mut buffer = [0; 4096];
            // An error means that no process has the terminal open any more.
            while let Ok(count @ 1..) = (&*screen).read(&mut buffer) {
                if sender.send(buffer[..count].to_vec()).is_err() {
                    return;
                }
            }
        });
        Terminal { child, pty, arriving, screen: String::new(), seen: 0 }
    }

    /// Waits for `text` after the previous match, and returns the output between the two.
    pub(crate) fn expect(&mut self, text: &str) -> String {
        let end = Instant::now() + PATIENCE;
        loop {
            if let Some(at) = self.screen[self.seen..].find(text) {
                let before = self.screen[self.seen..self.seen + at].to_owned();
                self.seen += at + text.len();
                return before;
            }
            let left = end.saturating_duration_since(Instant::now());
            match self.arriving.recv_timeout(left) {
                Ok(bytes) => self.screen.push_str(&String::from_utf8_lossy(&bytes)),
                Err(why) => panic!("{text:?} does not come ({why}); on the screen stands:\n{}", self.screen),
            }
        }
    }

    /// Waits for the rest of a line.
    pub(crate) fn line(&mut self) -> String {
        self.expect("\r\n")
    }

    /// Presses these keys.
    pub(crate) fn press(&self, keys: &str) {
        (&*self.pty).write_all(keys.as_bytes()).expect("the terminal is open");
    }

    /// Types a line; the terminal shows it, too.
    pub(crate) fn type_line(&mut self, line: &str) {
        self.press(&format!("{line}\n"));
        self.expect(&format!("{line}\r\n"));
    }

    /// Presses ^C.
    pub(crate) fn interrupt(&self) {
        self.press("\x03");
    }

    /// Returns the output since the last match, without waiting.
    pub(crate) fn unseen(&mut self) -> &str {
        while let Ok(bytes) = self.arriving.try_recv() {
            self.screen.push_str(&String::from_utf8_lossy(&bytes));
        }
        &self.screen[self.seen..]
    }

    /// Waits for the end of the program.
    pub(crate) fn wait(&mut self) -> ExitStatus {
        let status = wait_for_exit(&mut self.child);
        status.unwrap_or_else(|| panic!("it does not end; on the screen stands:\n{}", self.screen))
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
