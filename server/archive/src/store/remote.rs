//! Clients of object stores, configured by their providers' environment variables.

use super::{Clients, STALL_TIMEOUT, failed};
use crate::error::Error;
use object_store::{
    ClientConfigKey, ClientOptions, ObjectStore, ObjectStoreScheme, RetryConfig,
    aws::{AmazonS3Builder, AmazonS3ConfigKey},
    azure::MicrosoftAzureBuilder,
    client::{DnsFuture, DnsResolver, HttpClient, HttpConnector, ReqwestConnector},
    gcp::GoogleCloudStorageBuilder,
    http::HttpBuilder,
    path::Path,
};
use std::{env, path::PathBuf, sync::Arc, time::Duration};
use url::Url;

const UNSUPPORTED: Error =
    Error::Url("expected s3://BUCKET/PREFIX, gs://..., az://..., https://... or file:///FOLDER");

/// The archive's prefix in its store.
pub(super) fn prefix(url: &Url) -> Result<Path, Error> {
    match ObjectStoreScheme::parse(url) {
        Ok((ObjectStoreScheme::Local | ObjectStoreScheme::Memory, _)) | Err(_) => Err(UNSUPPORTED),
        Ok((_, prefix)) => Ok(prefix),
    }
}

pub(super) fn clients(url: &Url) -> Result<Clients, Error> {
    // reqwest panics without a default provider. One that the program has installed stays.
    let mut provider = rustls::crypto::ring::default_provider();
    provider.kx_groups.insert(0, &oxetcd_tls::X25519MlKem768);
    let _ = provider.install_default();
    let (scheme, _) = ObjectStoreScheme::parse(url).map_err(|_| UNSUPPORTED)?;
    Ok(Clients {
        reader: client(url, &scheme, Connector { read_timeout: Some(STALL_TIMEOUT) })?,
        writer: client(url, &scheme, Connector { read_timeout: None })?,
        // The directory buckets of S3 list in any order.
        is_sorted: scheme != ObjectStoreScheme::Http && !url.as_str().contains("--x-s3"),
    })
}

fn client(
    url: &Url,
    scheme: &ObjectStoreScheme,
    connector: Connector,
) -> Result<Arc<dyn ObjectStore>, Error> {
    // The archiver retries by itself, and reports failures meanwhile.
    let retry =
        RetryConfig { max_retries: 3, retry_timeout: Duration::from_secs(60), ..RetryConfig::default() };
    let client = match scheme {
        ObjectStoreScheme::AmazonS3 => {
            s3().with_url(url.as_str()).with_retry(retry).with_http_connector(connector).build().map(shared)
        }
        ObjectStoreScheme::GoogleCloudStorage => GoogleCloudStorageBuilder::from_env()
            .with_url(url.as_str())
            .with_retry(retry)
            .with_http_connector(connector)
            .build()
            .map(shared),
        ObjectStoreScheme::MicrosoftAzure => MicrosoftAzureBuilder::from_env()
            .with_url(url.as_str())
            .with_retry(retry)
            .with_http_connector(connector)
            .build()
            .map(shared),
        ObjectStoreScheme::Http => {
            let options = ClientOptions::new().with_allow_http(url.scheme() == "http");
            let builder = HttpBuilder::new().with_url(url.origin().ascii_serialization());
            builder
                .with_client_options(options)
                .with_retry(retry)
                .with_http_connector(connector)
                .build()
                .map(shared)
        }
        _ => return Err(UNSUPPORTED),
    };
    client.map_err(|error| failed(url.as_str(), error))
}

/// Makes HTTP clients whose look-ups outlive their connect timeout, and that lack object_store's limit of 30 s per request.
#[derive(Clone, Copy, Debug)]
struct Connector {
    read_timeout: Option<Duration>,
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let mut options = options.clone().with_dns_resolver(Arc::new(*self)).with_timeout_disabled();
        if let Some(timeout) =
            self.read_timeout.filter(|_| options.get_config_value(&ClientConfigKey::ReadTimeout).is_none())
        {
            options = options.with_read_timeout(timeout);
        }
        // Plain HTTP needs no CA certificates, but reqwest refuses a host without any.
        let allows_http =
            options.get_config_value(&ClientConfigKey::AllowHttp).is_some_and(|allows| allows == "true");
        match ReqwestConnector::default().connect(&options) {
            Err(_) if allows_http => {
                ReqwestConnector::default().connect(&options.with_no_system_certificates(true))
            }
            connected => connected,
        }
    }
}

impl DnsResolver for Connector {
    fn resolve(&self, host: &str) -> DnsFuture {
        let lookup = oxetcd_dns::resolve(host);
        Box::pin(async { Ok(lookup.await?) })
    }
}

fn shared(client: impl ObjectStore) -> Arc<dyn ObjectStore> {
    Arc::new(client)
}

/// Adds what the AWS tools do and object_store does not: `http://` endpoints, and the shared credentials file.
fn s3() -> AmazonS3Builder {
    let mut builder = AmazonS3Builder::from_env();
    let mut endpoints =
        ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"].into_iter().flat_map(env::var);
    if env::var_os("AWS_ALLOW_HTTP").is_none() && endpoints.any(|endpoint| endpoint.starts_with("http://")) {
        builder = builder.with_config(AmazonS3ConfigKey::Client(ClientConfigKey::AllowHttp), "true");
    }
    if ["AWS_ACCESS_KEY_ID", "AWS_WEB_IDENTITY_TOKEN_FILE"].iter().any(|name| env::var_os(name).is_some()) {
        return builder;
    }
    let file = env::var_os("AWS_SHARED_CREDENTIALS_FILE").map(PathBuf::from);
    let file = file.or_else(|| Some(env::home_dir()?.join(".aws/credentials")));
    let text = file.and_then(|file| std::fs::read_to_string(file).ok()).unwrap_or_default();
    let profile = env::var("AWS_PROFILE").unwrap_or_else(|_| "default".to_owned());
    credentials(&text, &profile).fold(builder, |builder, (key, value)| builder.with_config(key, value))
}

/// The keys of a profile in a shared credentials file.
fn credentials<'a>(text: &'a str, profile: &str) -> impl Iterator<Item = (AmazonS3ConfigKey, &'a str)> {
    let header = format!("[{profile}]");
    let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
    let section = lines.skip_while(move |line| !line.starts_with(&header)).skip(1);
    section.take_while(|line| !line.starts_with('[')).filter_map(|line| {
        let (key, value) = line.split_once('=')?;
        let key = match key.trim().to_ascii_lowercase().as_str() {
            "aws_access_key_id" => AmazonS3ConfigKey::AccessKeyId,
            "aws_secret_access_key" => AmazonS3ConfigKey::SecretAccessKey,
            "aws_session_token" => AmazonS3ConfigKey::Token,
            _ => return None,
        };
        Some((key, value.trim()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_chosen_profile_is_read() {
        let text = "[default]\r\naws_access_key_id=a\r\n\r\n[prod]\r\n# old\r\naws_access_key_id = b\r\n\
                    aws_secret_access_key = c=\r\n[test]\r\naws_session_token = d\r\n";
        let found: Vec<_> = credentials(text, "prod").collect();
        assert_eq!(
            found,
            [(AmazonS3ConfigKey::AccessKeyId, "b"), (AmazonS3ConfigKey::SecretAccessKey, "c=")]
        );
        assert_eq!(credentials(text, "pro").count(), 0);
    }
}
