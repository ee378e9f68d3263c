//! A running member, as `/proc/PID` shows it. Nothing here enters a namespace of the member or sends it a
//! signal.

use super::error::UsageError;
use std::{
    fs, io,
    net::Ipv4Addr,
    path::{Component, Path, PathBuf},
};

/// Linux follows no more symbolic links in one path.
const MAX_LINKS: usize = 40;

pub(super) struct Process {
    pub(super) pid: u32,
    /// The arguments, without the binary's name.
    pub(super) args: Vec<String>,
    /// Only the `ETCD_` variables.
    pub(super) env: Vec<(String, String)>,
    /// Its root directory, as this process reaches it.
    pub(super) root: PathBuf,
    /// Relative to its root.
    working_dir: PathBuf,
}

pub(super) struct OpenFile {
    /// Leads to the file, even if that was deleted.
    pub(super) link: PathBuf,
    /// Where the file is, or was last.
    pub(super) path: PathBuf,
}

impl Process {
    /// Fails unless the process is an `etcd` binary that has a log open.
    pub(super) fn read(pid: u32) -> Result<Self, UsageError> {
        let failed = |source: io::Error| match source.kind() {
            io::ErrorKind::NotFound => UsageError::NoProcess(pid),
            _ => UsageError::UnreadableProcess { pid, source },
        };
        let link = |name| entry(pid, name).read_link().map_err(failed);
        let strings = |name| -> Result<Vec<String>, UsageError> {
            let bytes = fs::read(entry(pid, name)).map_err(failed)?;
            Ok(String::from_utf8_lossy(&bytes).split_terminator('\0').map(str::to_owned).collect())
        };
        let name = strings("comm")?.concat().trim().to_owned();
        // Without the right to follow links, a member would seem to have no files open.
        let root = link("root")?;
        let cwd = link("cwd")?;
        if !open_files(pid).map_err(failed)?.iter().any(|file| crate::check_config::is_segment(&file.path)) {
            return Err(UsageError::NotAMember { pid, name });
        }
        let args: Vec<String> = strings("cmdline")?.into_iter().skip(1).collect();
        let variable = |text: &String| {
            let (name, value) = text.split_once('=').filter(|(name, _)| name.starts_with("ETCD_"))?;
            Some((name.to_owned(), value.to_owned()))
        };
        let env: Vec<_> = strings("environ")?.iter().filter_map(variable).collect();
        // The binary may have been renamed.
        let has_etcd_settings = args.first().map_or(!env.is_empty(), |first| first.starts_with('-'));
        if !name.contains("etcd") && !has_etcd_settings {
            return Err(UsageError::Embedded { pid, name });
        }
        let working_dir = cwd.strip_prefix(&root).unwrap_or(&cwd).to_owned();
        let root = if shares_namespace(pid, "mnt") { root } else { entry(pid, "root") };
        Ok(Process { pid, args, env, root, working_dir })
    }

    pub(super) fn open_files(&self) -> io::Result<Vec<OpenFile>> {
        open_files(self.pid)
    }

    /// Where this process finds the member's `path`.
    pub(super) fn locate(&self, path: &str) -> String {
        self.locate_under(&self.root, path)
    }

    /// Resolves the links in a `path` below a located directory, as the member would.
    pub(super) fn follow_links(&self, path: &Path) -> Option<PathBuf> {
        Some(self.locate(&format!("/{}", path.strip_prefix(&self.root).ok()?.display())).into())
    }

    /// [`Process::locate`], with another name for the member's root directory.
    pub(super) fn locate_under(&self, root: &Path, path: &str) -> String {
        // These would name the dry run's own streams.
        if ["/dev/stdout", "/dev/stderr", "/dev/fd/", "/proc/self/fd/"]
            .iter()
            .any(|stream| path.starts_with(stream))
        {
            return "/dev/null".to_owned();
        }
        let mut resolved = PathBuf::new();
        let mut links_left = MAX_LINKS;
        resolve(root, &mut resolved, &self.working_dir.join(path), &mut links_left);
        root.join(resolved).to_string_lossy().into_owned()
    }

    /// The addresses of its network namespace, without loopback; `None` if that is also this process's.
    pub(super) fn own_addresses(&self) -> Option<Vec<Ipv4Addr>> {
        if shares_namespace(self.pid, "net") {
            return None;
        }
        let routes = fs::read_to_string(entry(self.pid, "net/fib_trie")).unwrap_or_default();
        let local =
            routes.lines().zip(routes.lines().skip(1)).filter(|(_, kind)| kind.contains("/32 host LOCAL"));
        let addresses = local.filter_map(|(line, _)| line.rsplit(' ').next()?.parse::<Ipv4Addr>().ok());
        Some(addresses.filter(|address| !address.is_loopback()).collect())
    }
}

/// Follows `path` from `at`, within the member's root. The kernel would resolve an absolute link against this
/// process's root.
fn resolve(root: &Path, at: &mut PathBuf, path: &Path, links_left: &mut usize) {
    for part in path.components() {
        match part {
            Component::RootDir => at.clear(),
            Component::ParentDir => {
                at.pop();
            }
            Component::Normal(name) => match root.join(&at).join(name).read_link() {
                Ok(target) if *links_left > 0 => {
                    *links_left -= 1;
                    resolve(root, at, &target, links_left);
                }
                _ => at.push(name),
            },
            Component::CurDir | Component::Prefix(_) => {}
        }
    }
}

fn open_files(pid: u32) -> io::Result<Vec<OpenFile>> {
    let read = |link: PathBuf| {
        let path = link.read_link().ok()?.to_string_lossy().trim_end_matches(" (deleted)").into();
        Some(OpenFile { link, path })
    };
    Ok(entry(pid, "fd").read_dir()?.flatten().filter_map(|file| read(file.path())).collect())
}

fn entry(pid: u32, name: &str) -> PathBuf {
    format!("/proc/{pid}/{name}").into()
}

fn shares_namespace(pid: u32, kind: &str) -> bool {
    entry(pid, "ns").join(kind).read_link().ok() == Path::new("/proc/self/ns").join(kind).read_link().ok()
}
