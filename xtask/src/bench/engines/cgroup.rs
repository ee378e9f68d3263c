//! A memory limit for a server, as a container has: it covers the page cache, and allows no swap.

use anyhow::{Context, Result};
use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process,
};
use tempfile::TempDir;

pub(super) struct Cgroup {
    path: PathBuf,
    /// The file that counts kills.
    events: &'static str,
    scripts: TempDir,
}

impl Cgroup {
    /// On cgroup v1, a child of this process's group. On v2 it is a child of the root, because a group with
    /// processes cannot limit its children.
    pub(super) fn new(limit_bytes: usize) -> Result<Cgroup> {
        let groups = fs::read_to_string("/proc/self/cgroup")?;
        let (parent, [limit, swap, events]) =
            match groups.lines().find_map(|line| line.split_once(":memory:")) {
                Some((_, own)) => (
                    format!("/sys/fs/cgroup/memory{own}"),
                    ["memory.limit_in_bytes", "memory.swappiness", "memory.oom_control"],
                ),
                None => ("/sys/fs/cgroup".to_owned(), ["memory.max", "memory.swap.max", "memory.events"]),
            };
        let path = Path::new(&parent).join(format!("oxetcd-bench-{}", process::id()));
        let scripts = TempDir::new()?;
        fs::create_dir(&path).with_context(|| format!("cannot create {}", path.display()))?;
        let cgroup = Cgroup { path, events, scripts };
        cgroup.set(limit, limit_bytes)?;
        if cgroup.path.join(swap).exists() {
            cgroup.set(swap, 0)?;
        }
        Ok(cgroup)
    }

    fn set(&self, name: &str, value: usize) -> Result<()> {
        let path = self.path.join(name);
        fs::write(&path, value.to_string()).with_context(|| format!("cannot write {}", path.display()))
    }

    /// A script that enters the group and becomes `program`. A member reads its limit when it starts.
    pub(super) fn launcher(&self, program: &Path) -> Result<PathBuf> {
        let quoted = |path: &Path| shlex::try_quote(&path.to_string_lossy()).map(String::from);
        let processes = quoted(&self.path.join("cgroup.procs"))?;
        let program = quoted(program)?;
        let path = self.scripts.path().join("etcd");
        fs::write(&path, format!("#!/bin/sh\necho $$ >{processes} && exec {program} \"$@\"\n"))?;
        fs::set_permissions(&path, fs::Permissions::from_mode(0o700))?;
        Ok(path)
    }

    /// Whether the kernel has killed a process for exceeding the limit.
    pub(super) fn has_killed(&self) -> Result<bool> {
        let events = fs::read_to_string(self.path.join(self.events))?;
        Ok(events.lines().filter_map(|line| line.strip_prefix("oom_kill ")).any(|count| count != "0"))
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir(&self.path) {
            eprintln!("cannot remove {}: {error}", self.path.display());
        }
    }
}
