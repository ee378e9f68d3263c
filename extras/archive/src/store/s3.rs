//! The settings of an S3 client, read as AWS's own tools read them.
//!
//! `object_store` takes the instance's role whenever it finds no other credentials. A mistake in the intended
//! source would then write the backups under another identity, so the source is chosen here.

use super::{
    settings::{self, InvalidSetting, variable},
    shared_keys::SharedKeys,
};
use object_store::{
    ClientConfigKey,
    aws::{AmazonS3Builder, AmazonS3ConfigKey as Key},
};

/// Why there is no S3 client.
#[derive(Debug, thiserror::Error)]
pub(super) enum S3Error {
    #[error(transparent)]
    Setting(#[from] InvalidSetting),
    #[error("{0} is set without {1}")]
    Incomplete(&'static str, &'static str),
    #[error("the AWS profile {profile:?} has no keys in {file}")]
    NoKeys { profile: String, file: String },
    #[error(
        "the AWS profile {profile:?} uses {setting}, which is not supported; give it keys, or set AWS_ACCESS_KEY_ID"
    )]
    UnsupportedProfile { profile: String, setting: String },
    #[error(
        "a web identity's token goes only to an https STS endpoint, but {0} is an http URL; set AWS_ENDPOINT_URL_STS to \
         an https URL, or use AWS_ENDPOINT_URL_S3 for a server that has only S3"
    )]
    PlainSts(&'static str),
    #[error("cannot read {}: {source}", file.display())]
    Unreadable { file: std::path::PathBuf, source: std::io::Error },
    #[error("there are no AWS credentials, and AWS_EC2_METADATA_DISABLED forbids using the instance's role")]
    NoCredentials,
}

/// A builder with the environment's settings, and the profile to watch for new keys.
pub(super) fn builder() -> Result<(AmazonS3Builder, Option<SharedKeys>), S3Error> {
    let (source, keys) = credentials()?;
    tracing::info!(source, terminal.routine = true, "chose the archive's AWS credentials");
    let given = settings::from_env("AWS_")?.into_iter().filter(|(_, value)| !value.is_empty());
    // A session token in the environment does not belong to a profile's keys.
    let given = given.filter(|(key, _)| keys.is_none() || *key != Key::Token);
    let settings =
        defaults().into_iter().chain(given).chain(keys.iter().flat_map(|keys| keys.values.clone()));
    Ok((settings.fold(AmazonS3Builder::new(), |builder, (key, value)| builder.with_config(key, value)), keys))
}

/// The name of the source of credentials. The order is `object_store`'s, with the profile added.
fn credentials() -> Result<(&'static str, Option<SharedKeys>), S3Error> {
    let has_both = |first, second| match (variable(first), variable(second)) {
        (Some(_), None) => Err(S3Error::Incomplete(first, second)),
        (first, _) => Ok(first.is_some()),
    };
    let is_true = |name| variable(name).is_some_and(|value| value.eq_ignore_ascii_case("true"));
    if has_both("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")? || is_true("AWS_SKIP_SIGNATURE") {
        return Ok(("environment", None));
    }
    if has_both("AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN")? {
        check_sts_endpoint()?;
        return Ok(("web identity", None));
    }
    let keys = SharedKeys::of_environment()?;
    let source = if keys.as_ref().is_some_and(SharedKeys::are_complete) {
        "profile"
    } else if variable("AWS_ROLE_ARN").is_some() {
        return Err(S3Error::Incomplete("AWS_ROLE_ARN", "AWS_WEB_IDENTITY_TOKEN_FILE"));
    } else if variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI").is_some()
        || has_both("AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE")?
    {
        "container"
    } else if is_true("AWS_EC2_METADATA_DISABLED") {
        return Err(S3Error::NoCredentials);
    } else {
        "instance"
    };
    Ok((source, keys))
}

/// `object_store` sends a web identity's token only over TLS, and its error would name neither STS nor the URL.
fn check_sts_endpoint() -> Result<(), S3Error> {
    let names = ["AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL"];
    match names.into_iter().find_map(|name| Some((name, variable(name)?))) {
        Some((name, url)) if url.to_ascii_lowercase().starts_with("http://") => Err(S3Error::PlainSts(name)),
        _ => Ok(()),
    }
}

/// The settings that `object_store` lacks or gets wrong. Its own variables override them.
fn defaults() -> Vec<(Key, String)> {
    let endpoint = variable("AWS_ENDPOINT_URL");
    let s3_endpoint = variable("AWS_ENDPOINT_URL_S3").or(endpoint.clone()).or(variable("AWS_ENDPOINT"));
    let region = variable("AWS_REGION").or(variable("AWS_DEFAULT_REGION"));
    let in_china = |service: &str| {
        let region = region.as_ref().filter(|region| region.starts_with("cn-"))?;
        Some(format!("https://{service}.{region}.amazonaws.com.cn"))
    };
    let is_plain = s3_endpoint.is_some_and(|url| url.starts_with("http://"));
    let all = [
        (Key::Client(ClientConfigKey::AllowHttp), Some(is_plain.to_string())),
        (Key::Endpoint, in_china("s3")),
        // A private store's web identity token must not go to Amazon.
        (Key::StsEndpoint, endpoint.or(in_china("sts"))),
        (
            Key::MetadataEndpoint,
            variable("AWS_EC2_METADATA_SERVICE_ENDPOINT").map(|url| url.trim_end_matches('/').to_owned()),
        ),
    ];
    all.into_iter().filter_map(|(key, value)| Some((key, value?))).collect()
}
