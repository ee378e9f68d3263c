//! Clients of object stores, configured by their providers' environment variables.

use super::{Clients, STALL_TIMEOUT, connector::Connector, failed, s3, settings};
use crate::error::Error;
use object_store::{
    ClientOptions, ObjectStore, ObjectStoreScheme, RetryConfig,
    aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum},
    azure::MicrosoftAzureBuilder,
    gcp::GoogleCloudStorageBuilder,
    http::HttpBuilder,
    path::Path,
};
use std::{sync::Arc, time::Duration};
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
    let (scheme, _) = ObjectStoreScheme::parse(url).map_err(|_| UNSUPPORTED)?;
    let s3 = (scheme == ObjectStoreScheme::AmazonS3).then(s3::builder).transpose();
    let (s3, shared_keys) = s3.map_err(|error| failed(url.as_str(), error))?.unzip();
    let ca_file = s3.as_ref().and(settings::variable("AWS_CA_BUNDLE")).map(Into::into);
    let client =
        |s3, read_timeout| client(url, &scheme, s3, Connector { read_timeout, ca_file: ca_file.clone() });
    let with_checksum = s3.clone().filter(|_| settings::variable("AWS_CHECKSUM_ALGORITHM").is_none());
    let with_checksum = with_checksum.map(|s3| s3.with_checksum_algorithm(Checksum::SHA256));
    let without_bulk = s3.clone().filter(|_| settings::variable("AWS_DISABLE_BULK_DELETE").is_none());
    let without_bulk = without_bulk.map(|s3| s3.with_config(AmazonS3ConfigKey::DisableBulkDelete, "true"));
    Ok(Clients {
        reader: client(s3.clone(), Some(STALL_TIMEOUT))?,
        other_reader: without_bulk.map(|s3| client(Some(s3), Some(STALL_TIMEOUT))).transpose()?,
        writer: client(s3, None)?,
        other_writer: with_checksum.map(|s3| client(Some(s3), None)).transpose()?,
        shared_keys: shared_keys.flatten(),
        // The directory buckets of S3 list in any order.
        is_sorted: scheme != ObjectStoreScheme::Http && !url.as_str().contains("--x-s3"),
    })
}

fn client(
    url: &Url,
    scheme: &ObjectStoreScheme,
    s3: Option<AmazonS3Builder>,
    connector: Connector,
) -> Result<Arc<dyn ObjectStore>, Error> {
    // These retries are few, because the uploader must report an outage soon. Readers add their own.
    let retry =
        RetryConfig { max_retries: 3, retry_timeout: Duration::from_secs(60), ..RetryConfig::default() };
    let invalid = |error: settings::InvalidSetting| failed(url.as_str(), error);
    let client = match scheme {
        ObjectStoreScheme::AmazonS3 => s3
            .unwrap_or_default()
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

fn shared(client: impl ObjectStore) -> Arc<dyn ObjectStore> {
    Arc::new(client)
}
