//! Builds the `etcdctl` commands that replace a role's permission. They are suggested when a grant is refused
//! because the role would keep a right that the grant omits.

use oxetcd_api::{
    authpb::{Permission, permission::Type},
    etcdserverpb::RangeRequest,
};

/// Longer words are not quoted in an error, whose text travels in a header of limited size.
const WORD_BYTES: usize = 256;

/// Tells how to give `role` only the rights of `grant` on its range.
pub(super) fn advice(role: &str, grant: &Permission) -> String {
    let commands =
        commands(role, grant).map(|commands| format!(", with the same connection flags: {commands}"));
    format!("revoke it, and then grant again{}", commands.unwrap_or_default())
}

/// Returns the commands, or `None` if the permission cannot be written on a command line.
fn commands(role: &str, grant: &Permission) -> Option<String> {
    let kind = Type::try_from(grant.perm_type).ok()?.as_str_name().to_lowercase();
    let (flag, keys): (_, Vec<&[u8]>) = match (&grant.key[..], &grant.range_end[..]) {
        // etcdctl takes the empty key for the lowest one.
        ([0], []) => ("", vec![b""]),
        ([0], [0]) => (" --prefix", vec![b""]),
        (key, []) => ("", vec![key]),
        (key, [0]) => (" --from-key", vec![key]),
        (key, end) if RangeRequest::prefix(grant.key.clone()).range_end == end => (" --prefix", vec![key]),
        (key, end) => ("", vec![key, end]),
    };
    let looks_like_flag = role.starts_with('-') || keys.iter().any(|key| key.starts_with(b"-"));
    let (before, after) = if looks_like_flag { (format!("{flag} --"), "") } else { (String::new(), flag) };
    let role = shell_word(role.as_bytes())?;
    let keys = keys.into_iter().map(shell_word).collect::<Option<Vec<_>>>()?.join(" ");
    Some(format!(
        "etcdctl role revoke-permission{before} {role} {keys}{after} && \
         etcdctl role grant-permission{before} {role} {kind} {keys}{after}"
    ))
}

fn shell_word(word: &[u8]) -> Option<String> {
    if word.len() > WORD_BYTES || word.contains(&0) {
        return None;
    }
    let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"/._-:".contains(byte);
    Some(match str::from_utf8(word) {
        Ok(text) if !text.is_empty() && word.iter().all(is_plain) => text.to_owned(),
        Ok(text) if !text.contains(char::is_control) => format!("'{}'", text.replace('\'', r"'\''")),
        _ => format!("$'{}'", word.escape_ascii()),
    })
}
