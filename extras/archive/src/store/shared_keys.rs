//! The keys in AWS's shared credentials file, which are rotated while a member runs.

use super::{s3::S3Error, settings::variable};
use object_store::aws::AmazonS3ConfigKey::{self, AccessKeyId, SecretAccessKey, Token};
use oxetcd_gotext::input::Limit;
use std::{
    env,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

/// The settings by which a profile gets another identity than that of its keys.
const UNSUPPORTED: [&str; 5] =
    ["role_arn", "credential_process", "sso_session", "sso_start_url", "login_session"];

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
    /// The profile that the environment selects; `None` if there is no home directory to look in.
    ///
    /// # Errors
    /// If the profile or its file is named and has no keys, or if AWS's tools would use other credentials.
    pub(super) fn of_environment() -> Result<Option<SharedKeys>, S3Error> {
        let in_home = |name: &str| Some(env::home_dir()?.join(".aws").join(name));
        let named_file = variable("AWS_SHARED_CREDENTIALS_FILE");
        let profile =
            variable("AWS_PROFILE").or(variable("AWS_DEFAULT_PROFILE")).unwrap_or("default".to_owned());
        let is_named = named_file.is_some() || profile != "default";
        let credentials = named_file.map(PathBuf::from).or(in_home("credentials"));
        let config = variable("AWS_CONFIG_FILE").map(PathBuf::from).or(in_home("config"));
        let mut found = Vec::new();
        for file in credentials.iter().cloned().chain(config) {
            if let Err(source) = Limit::Settings.read_text(&file)
                && file.is_file()
            {
                return Err(S3Error::Unreadable { file, source });
            }
            if let Some((setting, _)) =
                settings(&text_of(&file), &profile).find(|(name, _)| UNSUPPORTED.contains(&name.as_str()))
            {
                return Err(S3Error::UnsupportedProfile { profile, setting });
            }
            found.push(SharedKeys::read(file, profile.clone()));
        }
        // Without any keys, the first file is watched for them.
        let keys = found.iter().find(|keys| !keys.values.is_empty()).or(found.first()).cloned();
        if is_named && !keys.as_ref().is_some_and(SharedKeys::are_complete) {
            let file = credentials.map_or("~/.aws/credentials".to_owned(), |file| file.display().to_string());
            return Err(S3Error::NoKeys { profile, file });
        }
        Ok(keys)
    }

    /// Whether there are both a key id and a secret.
    pub(super) fn are_complete(&self) -> bool {
        let has = |wanted| self.values.iter().any(|(key, value)| *key == wanted && !value.is_empty());
        has(AccessKeyId) && has(SecretAccessKey)
    }

    fn read(file: PathBuf, profile: String) -> SharedKeys {
        let values = parse(&text_of(&file), &profile);
        SharedKeys { file, profile, values, was_incomplete: Arc::default() }
    }

    /// Whether the file now has other keys. A file that lacks the key id or the secret does not count,
    /// because it may be half written.
    pub(super) fn are_outdated(&self) -> bool {
        let now = SharedKeys::read(self.file.clone(), self.profile.clone());
        let has_changed = now.values != self.values;
        let is_incomplete = has_changed && !now.are_complete();
        if !self.was_incomplete.swap(is_incomplete, Ordering::Relaxed) && is_incomplete {
            let path = self.file.display();
            tracing::warn!(%path, "the AWS credentials file is incomplete; keeping the previous keys");
        }
        has_changed && !is_incomplete
    }
}

/// The text of a file; empty if it cannot be read.
fn text_of(path: &Path) -> String {
    Limit::Settings.read_text(path).unwrap_or_default()
}

/// The settings of a profile in either of AWS's files, with their names in lower case. A profile may have several
/// sections, such as `[default]` and `[profile default]`.
fn settings<'a>(text: &'a str, profile: &str) -> impl Iterator<Item = (String, &'a str)> + use<'a> {
    let mut found = Vec::new();
    let mut is_in_profile = false;
    for line in text.lines().map(str::trim) {
        if let Some((header, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            let header = header.trim();
            is_in_profile = header.strip_prefix("profile ").map_or(header, str::trim_start) == profile;
        } else if is_in_profile && let Some((name, value)) = line.split_once(['=', ':']) {
            found.push((name.trim().to_ascii_lowercase(), value.trim()));
        }
    }
    found.into_iter()
}

fn parse(text: &str, profile: &str) -> Vec<(AmazonS3ConfigKey, String)> {
    let key = |(name, value): (String, &str)| {
        let key = match name.as_str() {
            "aws_access_key_id" => AccessKeyId,
            "aws_secret_access_key" => SecretAccessKey,
            "aws_session_token" => Token,
            _ => return None,
        };
        Some((key, value.to_owned()))
    };
    settings(text, profile).filter_map(key).collect()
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
    fn every_section_of_a_profile_is_read() {
        let text = "[default]\nregion = a\n[profile other]\nb = c\n[profile  default]\nrole_arn = d\n";
        let names: Vec<_> = settings(text, "default").map(|(name, _)| name).collect();
        assert_eq!(names, ["region", "role_arn"]);
    }

    #[test]
    fn a_file_from_powershell_is_read() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "\u{feff}[p]\r\naws_access_key_id=a\r\naws_secret_access_key=b\r\n";
        std::fs::write(&file, text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).unwrap();
        let keys = SharedKeys::read(file.path().to_owned(), "p".into());
        assert_eq!(keys.values, [(AccessKeyId, "a".into()), (SecretAccessKey, "b".into())]);
    }

    #[test]
    fn credentials_reload_only_for_complete_new_pair() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("credentials");
        let old = "[p]\naws_access_key_id=a\naws_secret_access_key=b";
        let missing = SharedKeys::read(file.clone(), "p".into());
        std::fs::write(&file, old).unwrap();
        assert!(missing.are_outdated());
        let keys = SharedKeys::read(file.clone(), "p".into());
        for (text, expected) in [
            (old, false),
            ("", false),
            ("[p]\naws_access_key_id=c", false),
            (&old.replace("=b", "="), false),
            (&old.replace("=b", "=d"), true),
        ] {
            std::fs::write(&file, text).unwrap();
            assert_eq!(keys.are_outdated(), expected, "{text}");
        }
    }
}
