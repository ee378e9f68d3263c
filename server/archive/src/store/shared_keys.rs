//! The keys in AWS's shared credentials file, which are rotated while a member runs.

use object_store::aws::AmazonS3ConfigKey::{self, AccessKeyId, SecretAccessKey, Token};
use std::{
    env, fs,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

/// The keys of one profile, as they were read.
#[derive(Clone)]
pub(super) struct SharedKeys {
    file: PathBuf,
    profile: String,
    /// Empty if the file or the profile is missing.
    pub(super) values: Vec<(AmazonS3ConfigKey, String)>,
    /// Whether the last check found the file incomplete, so that this is logged once.
    was_incomplete: Arc<AtomicBool>,
}

impl SharedKeys {
    /// `None` if the environment has credentials that take precedence.
    pub(super) fn of_environment() -> Option<SharedKeys> {
        if ["AWS_ACCESS_KEY_ID", "AWS_WEB_IDENTITY_TOKEN_FILE"].iter().any(|name| env::var_os(name).is_some())
        {
            return None;
        }
        let file = env::var_os("AWS_SHARED_CREDENTIALS_FILE").map(PathBuf::from);
        let file = file.or_else(|| Some(env::home_dir()?.join(".aws/credentials")))?;
        let profile = env::var("AWS_PROFILE").unwrap_or_else(|_| "default".to_owned());
        Some(SharedKeys::read(file, profile.trim().to_owned()))
    }

    fn read(file: PathBuf, profile: String) -> SharedKeys {
        let values = parse(&fs::read_to_string(&file).unwrap_or_default(), &profile);
        SharedKeys { file, profile, values, was_incomplete: Arc::default() }
    }

    /// Whether the file now has other keys. A file that lacks the key id or the secret does not count,
    /// because it may be half written.
    pub(super) fn are_outdated(&self) -> bool {
        let now = SharedKeys::read(self.file.clone(), self.profile.clone()).values;
        let has =
            |wanted: &AmazonS3ConfigKey| now.iter().any(|(key, value)| key == wanted && !value.is_empty());
        let has_changed = now != self.values;
        let is_incomplete = has_changed && ![AccessKeyId, SecretAccessKey].iter().all(has);
        if !self.was_incomplete.swap(is_incomplete, Ordering::Relaxed) && is_incomplete {
            let path = self.file.display();
            tracing::warn!(%path, "the AWS credentials file is incomplete; keeping the previous keys");
        }
        has_changed && !is_incomplete
    }
}

fn parse(text: &str, profile: &str) -> Vec<(AmazonS3ConfigKey, String)> {
    let header = format!("[{profile}]");
    let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
    let section = lines.skip_while(|line| !line.starts_with(&header)).skip(1);
    let value = |line: &str| {
        let (key, value) = line.split_once('=')?;
        let key = match key.trim().to_ascii_lowercase().as_str() {
            "aws_access_key_id" => AccessKeyId,
            "aws_secret_access_key" => SecretAccessKey,
            "aws_session_token" => Token,
            _ => return None,
        };
        Some((key, value.trim().to_owned()))
    };
    section.take_while(|line| !line.starts_with('[')).filter_map(value).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_chosen_profile_is_read() {
        let text = "[default]\r\naws_access_key_id=a\r\n\r\n[prod]\r\n# old\r\naws_access_key_id = b\r\n\
                    aws_secret_access_key = c=\r\n[test]\r\naws_session_token = d\r\n";
        assert_eq!(parse(text, "prod"), [(AccessKeyId, "b".into()), (SecretAccessKey, "c=".into())]);
        assert_eq!(parse(text, "pro"), []);
    }

    #[test]
    fn credentials_reload_only_for_complete_new_pair() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("credentials");
        let old = "[p]\naws_access_key_id=a\naws_secret_access_key=b";
        let missing = SharedKeys::read(file.clone(), "p".into());
        fs::write(&file, old).unwrap();
        assert!(missing.are_outdated());
        let keys = SharedKeys::read(file.clone(), "p".into());
        for (text, expected) in [
            (old, false),
            ("", false),
            ("[p]\naws_access_key_id=c", false),
            (&old.replace("=b", "="), false),
            (&old.replace("=b", "=d"), true),
        ] {
            fs::write(&file, text).unwrap();
            assert_eq!(keys.are_outdated(), expected, "{text}");
        }
    }
}
