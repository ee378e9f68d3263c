//! A blocking, cancellable client of a folder or an object store. It needs only put, get, list and delete.

#[cfg(feature = "object-stores")]
mod remote;

use crate::error::Error;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use object_store::{ObjectStore, ObjectStoreExt, local::LocalFileSystem, path::Path};
use std::{fs::DirBuilder, io, os::unix::fs::DirBuilderExt, path::PathBuf, sync::Arc, time::Duration};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio_util::sync::CancellationToken;
use url::Url;

/// Limits a call with its retries. It also ends the wait for a hung network file system.
const CALL_TIMEOUT: Duration = Duration::from_secs(300);
const PROBE_TIMEOUT: Duration = Duration::from_secs(15);

/// The place of an archive. Clones share their connections and their cancellation.
#[derive(Clone)]
pub struct Store {
    url: String,
    objects: Arc<dyn ObjectStore>,
    prefix: Path,
    folder: Option<PathBuf>,
    handle: Handle,
    timeout: Duration,
    cancelled: CancellationToken,
    _runtime: Arc<OwnRuntime>,
}

/// An object in a listing.
pub(crate) struct Listed {
    /// Its name below the archive's URL.
    pub(crate) name: String,
    pub(crate) bytes: u64,
    /// By the store's clock.
    pub(crate) modified_us: i64,
}

/// A runtime that may be dropped inside another.
struct OwnRuntime(Option<Runtime>);

impl Drop for OwnRuntime {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

impl Store {
    /// Parses a URL or a folder's path, and takes the provider's settings from the environment. Sends no request.
    ///
    /// # Errors
    /// When the URL or those settings are invalid.
    pub fn open(url: &str) -> Result<Store, Error> {
        let url = url.trim();
        let folder = folder(url)?;
        let (objects, prefix): (Arc<dyn ObjectStore>, _) = match &folder {
            Some(folder) => {
                let prefix = Path::from_absolute_path(folder).map_err(|error| failed(url, error))?;
                (Arc::new(LocalFileSystem::new().with_fsync(true)), prefix)
            }
            #[cfg(feature = "object-stores")]
            None => remote::open(&parse(url)?)?,
            #[cfg(not(feature = "object-stores"))]
            None => return Err(Error::Url("this build supports only folders")),
        };
        let mut runtime = Builder::new_multi_thread();
        let runtime = runtime
            .worker_threads(1)
            .max_blocking_threads(8)
            .thread_name("archive-io")
            .enable_all()
            .build()?;
        Ok(Store {
            url: url.to_owned(),
            objects,
            prefix,
            folder,
            handle: runtime.handle().clone(),
            timeout: CALL_TIMEOUT,
            cancelled: CancellationToken::new(),
            _runtime: Arc::new(OwnRuntime(Some(runtime))),
        })
    }

    /// Lists, writes and deletes as a member would, and leaves nothing behind.
    ///
    /// # Errors
    /// When the store refuses, or does not answer within seconds.
    pub fn probe(&self) -> Result<(), Error> {
        if let Some(folder) = &self.folder {
            // The folder is not created: the caller may be another user than the member's.
            let existing = folder.ancestors().find(|path| path.exists()).unwrap_or(folder);
            return tempfile::tempfile_in(existing).map(drop).map_err(|error| failed(&self.url, error));
        }
        let store = Store { timeout: PROBE_TIMEOUT, ..self.clone() };
        let name = format!("probe-{:016x}", fastrand::u64(..));
        store.list(crate::format::HEADS)?;
        store.put(&name, Bytes::new())?;
        store.delete(vec![name])
    }

    /// Fails all calls, also those in progress, with [`Error::Cancelled`].
    pub fn cancel(&self) {
        self.cancelled.cancel();
    }

    /// A clone that can also be cancelled on its own.
    pub(crate) fn child(&self) -> Store {
        Store { cancelled: self.cancelled.child_token(), ..self.clone() }
    }

    pub(crate) fn check_cancelled(&self) -> Result<(), Error> {
        if self.cancelled.is_cancelled() { Err(Error::Cancelled) } else { Ok(()) }
    }

    pub(crate) fn url(&self) -> &str {
        &self.url
    }

    /// Waits for `work` until `timeout` or the cancellation.
    pub(crate) fn wait<T>(&self, timeout: Duration, work: impl Future<Output = T>) -> Result<T, Error> {
        self.handle.block_on(async {
            tokio::select! {
                biased;
                () = self.cancelled.cancelled() => Err(Error::Cancelled),
                done = tokio::time::timeout(timeout, work) => done.map_err(|_| Error::Timeout { url: self.url.clone() }),
            }
        })
    }

    fn call<T>(&self, work: impl Future<Output = object_store::Result<T>>) -> Result<T, Error> {
        self.wait(self.timeout, work)?.map_err(|error| failed(&self.url, error))
    }

    fn path(&self, name: &str) -> Path {
        self.prefix.parts().chain(Path::from(name).parts()).collect()
    }

    /// Creates a missing folder for its owner alone, because backups hold secrets.
    pub(crate) fn prepare(&self) -> Result<(), Error> {
        let Some(folder) = &self.folder else { return Ok(()) };
        let root = folder.join(crate::format::ROOT);
        let create = move || DirBuilder::new().recursive(true).mode(0o700).create(root);
        let created = self.wait(self.timeout, self.handle.spawn_blocking(create))?;
        created
            .map_err(io::Error::other)
            .and_then(|created| created)
            .map_err(|error| failed(&self.url, error))
    }

    pub(crate) fn put(&self, name: &str, content: Bytes) -> Result<(), Error> {
        self.call(self.objects.put(&self.path(name), content.into())).map(drop)
    }

    /// Downloads objects concurrently; `None` for one that does not exist.
    pub(crate) fn get(&self, names: &[&str]) -> Result<Vec<Option<Bytes>>, Error> {
        let get = async |name: &&str| match self.objects.get(&self.path(name)).await {
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            found => found?.bytes().await.map(Some),
        };
        self.call(futures::future::try_join_all(names.iter().map(get)))
    }

    /// All objects below a folder.
    pub(crate) fn list(&self, folder: &str) -> Result<Vec<Listed>, Error> {
        let listed = self.objects.list(Some(&self.path(folder))).map_ok(|meta| Listed {
            name: self.relative(&meta.location),
            bytes: meta.size,
            modified_us: meta.last_modified.timestamp_micros(),
        });
        self.call(listed.try_collect())
    }

    /// The top-level folders.
    pub(crate) fn folders(&self) -> Result<Vec<String>, Error> {
        let listed = self.call(self.objects.list_with_delimiter(Some(&self.prefix)))?;
        Ok(listed.common_prefixes.iter().map(|path| self.relative(path)).collect())
    }

    fn relative(&self, path: &Path) -> String {
        path.prefix_match(&self.prefix).into_iter().flatten().collect::<Path>().into()
    }

    /// Deletes objects, unless they are gone already.
    pub(crate) fn delete(&self, names: Vec<String>) -> Result<(), Error> {
        /// S3's limit for one request.
        const BATCH: usize = 1000;
        for batch in names.chunks(BATCH) {
            let paths: Vec<_> = batch.iter().map(|name| Ok(self.path(name))).collect();
            let deleted = self.objects.delete_stream(futures::stream::iter(paths).boxed());
            let deleted = deleted.map(|result| match result {
                Err(object_store::Error::NotFound { .. }) => Ok(()),
                other => other.map(drop),
            });
            self.call(deleted.try_collect::<()>())?;
        }
        Ok(())
    }
}

fn failed(url: &str, source: impl std::error::Error + Send + Sync + 'static) -> Error {
    Error::Store { url: url.to_owned(), source: Box::new(source) }
}

fn parse(text: &str) -> Result<Url, Error> {
    let url = Url::parse(text)?;
    if url.password().is_some() {
        return Err(Error::Url("it must not hold credentials; set the provider's environment variables"));
    }
    if url.query().is_some() || url.fragment().is_some() {
        return Err(Error::Url(
            "it takes no `?` or `#`; settings such as AWS_ENDPOINT_URL are environment variables",
        ));
    }
    Ok(url)
}

/// The absolute folder that `text` names; `None` for another store.
fn folder(text: &str) -> Result<Option<PathBuf>, Error> {
    let is_url = text.split('/').next().is_some_and(|start| start.contains(':'));
    let url = if is_url {
        parse(text)?
    } else if text.is_empty() || text.starts_with('~') {
        return Err(Error::Url("expected s3://BUCKET/PREFIX, file:///FOLDER or a folder's path"));
    } else {
        // Parsing it again resolves `..`, which object_store refuses.
        let url = Url::from_file_path(std::path::absolute(text)?);
        Url::parse(url.map_err(|()| Error::Url("the path is invalid"))?.as_str())?
    };
    if url.scheme() != "file" {
        return Ok(None);
    }
    let path = url
        .to_file_path()
        .map_err(|()| Error::Url("file:// takes an absolute path, as in file:///backups"))?;
    Ok(Some(path.components().collect()))
}
