//! Clients of object stores, configured by their providers' environment variables.

use super::{Clients, STALL_TIMEOUT, failed, settings, shared_keys::SharedKeys};
use crate::error::Error;
use object_store::{
    ClientConfigKey, ClientOptions, ObjectStore, ObjectStoreScheme, RetryConfig,
    aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum},
    azure::MicrosoftAzureBuilder,
    client::{DnsFuture, DnsResolver, HttpClient, HttpConnector, ReqwestConnector},
    gcp::GoogleCloudStorageBuilder,
    http::HttpBuilder,
    path::Path,
};
use std::{env, sync::Arc, time::Duration};
use url::Url;

const UNSUPPORTED: Error =
    Error::Url("expected s3://BUCKET/PREFIX, gs://..., az://..., https://... or file:///DIRECTORY");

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
    let shared_keys = (scheme == ObjectStoreScheme::AmazonS3).then(SharedKeys::of_environment).flatten();
    let client = |read_timeout, checksum| {
        client(url, &scheme, shared_keys.as_ref(), checksum, Connector { read_timeout })
    };
    let detects_checksum =
        scheme == ObjectStoreScheme::AmazonS3 && env::var_os("AWS_CHECKSUM_ALGORITHM").is_none();
    Ok(Clients {
        reader: client(Some(STALL_TIMEOUT), None)?,
        writer: client(None, None)?,
        other_writer: detects_checksum.then(|| client(None, Some(Checksum::SHA256))).transpose()?,
        shared_keys,
        // The directory buckets of S3 list in any order.
        is_sorted: scheme != ObjectStoreScheme::Http && !url.as_str().contains("--x-s3"),
    })
}

fn client(
    url: &Url,
    scheme: &ObjectStoreScheme,
    keys: Option<&SharedKeys>,
    checksum: Option<Checksum>,
    connector: Connector,
) -> Result<Arc<dyn ObjectStore>, Error> {
    // These retries are few, because the uploader must report an outage soon. Readers add their own.
    let retry =
        RetryConfig { max_retries: 3, retry_timeout: Duration::from_secs(60), ..RetryConfig::default() };
    let invalid = |error: settings::InvalidSetting| failed(url.as_str(), error);
    let client = match scheme {
        ObjectStoreScheme::AmazonS3 => s3(settings::from_env("AWS_").map_err(invalid)?, keys, checksum)
            .with_url(url.as_str())
            .with_retry(retry)
            .with_http_connector(connector)
            .build()
            .map(shared),
        ObjectStoreScheme::GoogleCloudStorage => settings::from_env("GOOGLE_")
            .map_err(invalid)?
            .into_iter()
            .fold(GoogleCloudStorageBuilder::from_env(), |builder, (key, value)| {
                builder.with_config(key, value)
            })
            .with_url(url.as_str())
            .with_retry(retry)
            .with_http_connector(connector)
            .build()
            .map(shared),
        ObjectStoreScheme::MicrosoftAzure => settings::from_env("AZURE_")
            .map_err(invalid)?
            .into_iter()
            .fold(MicrosoftAzureBuilder::from_env(), |builder, (key, value)| builder.with_config(key, value))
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

/// Builds HTTP clients whose DNS look-ups continue past the connect timeout, and which do not have
/// `object_store`'s limit of 30 s per request.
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

/// Adds what the AWS tools do and object_store does not: `http://` endpoints, and the shared credentials
/// file.
fn s3(
    settings: Vec<(AmazonS3ConfigKey, String)>,
    keys: Option<&SharedKeys>,
    checksum: Option<Checksum>,
) -> AmazonS3Builder {
    let mut builder = AmazonS3Builder::from_env();
    for (key, value) in settings {
        builder = builder.with_config(key, value);
    }
    if let Some(checksum) = checksum {
        builder = builder.with_checksum_algorithm(checksum);
    }
    let mut endpoints =
        ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"].into_iter().flat_map(env::var);
    if env::var_os("AWS_ALLOW_HTTP").is_none()
        && endpoints.any(|endpoint| endpoint.trim().starts_with("http://"))
    {
        builder = builder.with_config(AmazonS3ConfigKey::Client(ClientConfigKey::AllowHttp), "true");
    }
    let keys = keys.iter().flat_map(|keys| &keys.values);
    keys.fold(builder, |builder, (key, value)| builder.with_config(*key, value))
}
