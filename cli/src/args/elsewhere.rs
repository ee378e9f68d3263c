//! What to type instead of a command that the program lacks.

use super::{Command, find::full_name};

/// Commands of the v2 API, of other stores and of another group, and their equivalents.
const EQUIVALENTS: [(&[&str], &str); 6] = [
    (&["etcdctl set", "etcdctl mk", "etcdctl update"], "etcdctl put"),
    (&["etcdctl rm", "etcdctl rmdir", "etcdctl delete", "etcdctl remove"], "etcdctl del"),
    (&["etcdctl list", "etcdctl keys"], "etcdctl ls"),
    (&["etcdctl status", "etcdctl health"], "etcdctl endpoint status"),
    (&["etcdctl backup", "etcdutl backup", "etcdutl snapshot save"], "etcdctl snapshot save"),
    (&["etcdctl restore", "etcdutl restore"], "etcdutl snapshot restore"),
];

/// The commands that only one program has. Reading the command trees instead would link each program into the
/// other.
const OWNERS: [(&str, &str); 3] = [
    ("etcd", "check-config check-move gateway grpc-proxy"),
    ("etcdutl", "archive convert hashkv migrate migrate-v2 recover"),
    (
        "etcdctl",
        "alarm auth check cluster-health compaction del doctor downgrade elect endpoint get import lease lock ls \
         make-mirror member move-leader options put role top txn user watch",
    ),
];

/// The command that was probably meant by `word`, which the command at the end of `path` does not know.
pub(super) fn command(path: &[&'static Command], word: &str) -> Option<String> {
    let typed = format!("{} {word}", full_name(path));
    if let Some((_, equivalent)) = EQUIVALENTS.iter().find(|(wrong, _)| wrong.contains(&&*typed)) {
        return Some((*equivalent).to_owned());
    }
    let (program, _) = OWNERS.iter().find(|(_, commands)| commands.split(' ').any(|name| name == word))?;
    (path.len() == 1).then(|| format!("{program} {word}"))
}
