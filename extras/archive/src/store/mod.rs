//! A blocking, cancellable client of a directory or an object store. It needs only put, get, list and delete.
//!
//! All use of `object_store` goes through [`Store`], which checks the provider's settings, turns the
//! library's panics into errors, and tells a failing store from a damaged object.

mod abandoned;
#[cfg(feature = "object-stores")]
mod connector;
#[cfg(feature = "object-stores")]
mod dialer;
mod objects;
#[cfg(feature = "object-stores")]
mod remote;
#[cfg(feature = "object-stores")]
mod requests;
mod retry;
#[cfg(feature = "object-stores")]
mod s3;
#[cfg(feature = "object-stores")]
mod settings;
#[cfg(feature = "object-stores")]
mod shared_keys;
#[cfg(test)]
mod tests;

use crate::{
    error::{Damage, Error, catch_panic, with_root_cause},
    format::{HEADS, ROOT},
    protocol::{self, Flow},
};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream::BoxStream};
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt, local::LocalFileSystem, path::Path};
use parking_lot::Mutex;
use retry::{Cause, is_internal_server_error};
use std::{
    collections::HashSet,
    io,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio_util::sync::CancellationToken;
use url::Url;

/// How long a server may be silent.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout for one object, or one step of a listing, in a directory. It guards against a hung network
/// file system.
const DIRECTORY_TIMEOUT: Duration = Duration::from_secs(300);
const PROBE_TIMEOUT: Duration = Duration::from_secs(15);
/// The most threads that wait for a file system.
const IO_THREADS: usize = 8;
/// The bounds of the speed that an upload's deadline assumes, in bytes per second.
const SLOWEST_LINK: u64 = 1 << 10;
const FASTEST_LINK: u64 = 256 << 10;

/// The directory or object store that holds an archive. Clones share their connections and their
/// cancellation.
#[derive(Clone)]
pub struct Store {
    url: String,
    /// Created lazily, and tried again at each call until that succeeds, because the clients depend on the
    /// host's certificates and credentials.
    clients: Arc<Mutex<Option<Clients>>>,
    link: Arc<Link>,
    prefix: Path,
    directory: Option<PathBuf>,
    handle: Handle,
    /// Limits every call.
    timeout: Duration,
    /// How long a listing or a download is repeated after transient errors.
    retry_timeout: Duration,
    /// Whether any listing or download has succeeded.
    has_answered: Arc<AtomicBool>,
    cancelled: CancellationToken,
    _runtime: Arc<OwnRuntime>,
}

#[derive(Clone)]
struct Clients {
    /// Fails a request when the server has been silent for [`STALL_TIMEOUT`].
    reader: Arc<dyn ObjectStore>,
    /// Has no timeout, because a server is silent during an upload.
    writer: Arc<dyn ObjectStore>,
    /// For S3: a writer that sends a checksum header if `writer` does not, and the reverse. A bucket with
    /// Object Lock requires the header, and some other stores reject it.
    other_writer: Option<Arc<dyn ObjectStore>>,
    /// For S3: a reader that deletes objects one by one, because some stores lack `POST ?delete`.
    other_reader: Option<Arc<dyn ObjectStore>>,
    /// Whether listings are in the order of names.
    is_sorted: bool,
    /// The keys that they were made with, if those come from a file.
    #[cfg(feature = "object-stores")]
    shared_keys: Option<shared_keys::SharedKeys>,
}

impl Clients {
    /// One client for both directions, which needs no keys.
    fn of(client: Arc<dyn ObjectStore>, is_sorted: bool) -> Clients {
        Clients {
            reader: client.clone(),
            writer: client,
            other_writer: None,
            other_reader: None,
            is_sorted,
            #[cfg(feature = "object-stores")]
            shared_keys: None,
        }
    }
}

/// The assumed upload speed, in bytes per second. Uploads report no progress, so their deadlines derive from
/// it.
struct Link(AtomicU64);

impl Link {
    fn deadline(&self, bytes: u64) -> Duration {
        STALL_TIMEOUT + Duration::from_secs(bytes / self.0.load(Ordering::Relaxed))
    }

    /// Sets the assumed speed to a quarter of an upload's measured speed. An upload that timed out counts as
    /// if it had finished at its deadline.
    fn measure(&self, bytes: u64, took: Duration) {
        // The time of a small object says nothing about the link.
        if bytes >= SLOWEST_LINK * STALL_TIMEOUT.as_secs() {
            let speed = (bytes as f64 / took.as_secs_f64() / 4.0) as u64;
            self.0.store(speed.clamp(SLOWEST_LINK, FASTEST_LINK), Ordering::Relaxed);
        }
    }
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
    /// Parses a URL or a directory's path. The provider's settings come from the environment. Sends no
    /// request.
    ///
    /// # Errors
    /// When the URL is invalid.
    pub fn open(url: &str) -> Result<Store, Error> {
        let url = url.trim();
        let directory = directory(url)?;
        let prefix = match &directory {
            Some(directory) => Path::from_absolute_path(directory).map_err(|error| failed(url, error))?,
            #[cfg(feature = "object-stores")]
            None => remote::prefix(&parse(url)?)?,
            #[cfg(not(feature = "object-stores"))]
            None => return Err(Error::Url("this build supports only directories")),
        };
        let mut runtime = Builder::new_multi_thread();
        let runtime = runtime
            .worker_threads(1)
            .max_blocking_threads(IO_THREADS)
            .thread_name("archive-io")
            .enable_all()
            .build()?;
        Ok(Store {
            url: url.to_owned(),
            clients: Arc::default(),
            link: Arc::new(Link(FASTEST_LINK.into())),
            prefix,
            handle: runtime.handle().clone(),
            timeout: if directory.is_some() { DIRECTORY_TIMEOUT } else { Duration::MAX },
            directory,
            retry_timeout: Duration::ZERO,
            has_answered: Arc::default(),
            cancelled: CancellationToken::new(),
            _runtime: Arc::new(OwnRuntime(Some(runtime))),
        })
    }

    /// Lists, writes and deletes as a member would, and leaves nothing behind.
    ///
    /// # Errors
    /// When the store refuses, or does not answer within seconds.
    pub fn probe(&self) -> Result<(), Error> {
        let store = Store { timeout: PROBE_TIMEOUT, ..self.clone() };
        if let Some(directory) = self.directory.clone() {
            // The directory is not created: the caller may be another user than the member's.
            return store.file_call(move || {
                let existing = directory.ancestors().find(|path| path.exists()).unwrap_or(&directory);
                tempfile::tempfile_in(existing).map(drop)
            });
        }
        // The probe's name has as many path components as a head marker's.
        let name = format!("{HEADS}/probe/{:016x}", fastrand::u64(..));
        let mut is_listed = false;
        store.put(&name, Bytes::new())?;
        let listed = store.list_names(HEADS, None, &mut |listed, _, _| {
            is_listed |= listed == name;
            Flow::Continue
        });
        listed.and(store.delete_names(vec![name.clone()]))?;
        if is_listed { Ok(()) } else { Err(Error::NotListed(name)) }
    }

    /// Whether any cluster has archived a change here.
    ///
    /// # Errors
    /// When the store fails, or does not answer within `timeout`.
    pub fn has_data(&self, timeout: Duration) -> Result<bool, Error> {
        protocol::complete(protocol::has_data(&Store { timeout, ..self.clone() }))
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

    pub(crate) fn is_directory(&self) -> bool {
        self.directory.is_some()
    }

    /// Waits for `work` until `timeout` or the cancellation. A panic of `work` becomes an error.
    pub(crate) fn wait<T>(&self, timeout: Duration, work: impl Future<Output = T>) -> Result<T, Error> {
        let limited = async {
            tokio::select! {
                biased;
                () = self.cancelled.cancelled() => Err(Error::Cancelled),
                done = tokio::time::timeout(timeout, work) => done.map_err(|_| Error::Timeout { url: self.url.clone() }),
            }
        };
        self.contain_panic(|| self.handle.block_on(limited))
    }

    /// Reports a panic of `work` as a failure of the store. `object_store` panics at some odd responses.
    fn contain_panic<T>(&self, work: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
        catch_panic(work).map_err(|panic| failed(&self.url, panic))?
    }

    fn call<T>(&self, work: impl Future<Output = object_store::Result<T>>) -> Result<T, Error> {
        self.wait(self.timeout, work)?.map_err(|error| failed(&self.url, error))
    }

    /// Runs `work` on another thread, because a network file system may hang.
    fn file_call<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> Result<T, Error> {
        let done = self.wait(self.timeout, self.handle.spawn_blocking(work))?;
        done.map_err(io::Error::other).and_then(|done| done).map_err(|error| failed(&self.url, error))
    }

    fn clients(&self) -> Result<Clients, Error> {
        let mut known = self.clients.lock();
        #[cfg(feature = "object-stores")]
        known.take_if(|clients| {
            clients.shared_keys.as_ref().is_some_and(shared_keys::SharedKeys::are_outdated)
        });
        let clients = match known.take() {
            Some(clients) => clients,
            #[cfg(feature = "object-stores")]
            None if self.directory.is_none() => self.contain_panic(|| remote::clients(&parse(&self.url)?))?,
            None => Clients::of(Arc::new(LocalFileSystem::new().with_fsync(true)), false),
        };
        Ok(known.insert(clients).clone())
    }

    fn path(&self, name: &str) -> Path {
        self.prefix.parts().chain(Path::from(name).parts()).collect()
    }

    /// Durably creates a missing directory, for its owner alone, because backups hold secrets.
    fn prepare(&self) -> Result<(), Error> {
        let Some(directory) = &self.directory else { return Ok(()) };
        let root = directory.join(ROOT);
        self.file_call(move || oxetcd_fs::make_dir(&root))
    }

    /// Uploads an object. If that fails and the other writer succeeds, later uploads try that one first.
    pub(crate) fn put(&self, name: &str, content: Bytes) -> Result<(), Error> {
        self.prepare()?;
        let Clients { writer, other_writer, .. } = self.clients()?;
        // Any failure counts: stores word their refusals differently, and may close the connection during a
        // large upload.
        let (first_error, other_writer) = match (self.put_with(&*writer, name, content.clone()), other_writer)
        {
            (Err(error @ Error::Store { .. }), Some(other_writer)) => (error, other_writer),
            (put, _) => return put,
        };
        match self.put_with(&*other_writer, name, content) {
            // A complaint about the header would hide the real cause.
            Err(Error::Store { .. }) if !mentions_checksum(&first_error) => return Err(first_error),
            put => put?,
        }
        // Another upload may have swapped or replaced the writers meanwhile.
        if let Some(clients) =
            self.clients.lock().as_mut().filter(|clients| Arc::ptr_eq(&clients.writer, &writer))
        {
            clients.writer = other_writer;
            clients.other_writer = Some(writer);
        }
        Ok(())
    }

    fn put_with(&self, writer: &dyn ObjectStore, name: &str, content: Bytes) -> Result<(), Error> {
        let bytes = content.len() as u64;
        let began = Instant::now();
        let timeout = self.link.deadline(bytes).min(self.timeout);
        let timeout = if self.directory.is_some() { timeout.max(self.timeout) } else { timeout };
        let put = self.wait(timeout, writer.put(&self.path(name), content.into()));
        if matches!(put, Ok(Ok(_)) | Err(Error::Timeout { .. })) {
            self.link.measure(bytes, began.elapsed());
        }
        put?.map(drop).map_err(|error| failed(&self.url, error))
    }

    /// Downloads objects concurrently. An object is damaged if it is missing. It is also damaged if the store
    /// can be listed, but refuses the object permanently or answers with status 500 until the retries run
    /// out. Any other failure is the store's.
    pub(crate) fn get(&self, names: &[&str]) -> Result<Vec<Result<Bytes, Damage>>, Error> {
        let mut objects = vec![None; names.len()];
        // The objects that the last attempt has left, if all of them failed with status 500.
        let mut unreadable = Vec::new();
        let downloaded = self.with_retries(|| {
            unreadable.clear();
            let reader = &self.clients()?.reader;
            let pending =
                names.iter().zip(&mut objects).enumerate().filter(|(_, (_, object))| object.is_none());
            let downloads = pending.map(|(index, (name, object))| async move {
                *object = Some(self.download(&**reader, name).await.map_err(|error| (index, error))?);
                Ok::<(), (usize, object_store::Error)>(())
            });
            let results = self.wait(self.timeout, futures::future::join_all(downloads))?;
            let mut failures: Vec<_> = results.into_iter().filter_map(Result::err).collect();
            // A failure with another cause comes first, because it is the one to report.
            failures.sort_by_key(|(_, error)| is_internal_server_error(error));
            if failures.iter().all(|(_, error)| is_internal_server_error(error)) {
                unreadable.extend(failures.iter().map(|(index, error)| (*index, with_root_cause(error))));
            }
            failures.into_iter().next().map_or(Ok(()), |(_, error)| Err(failed(&self.url, error)))
        });
        match downloaded {
            Err(Error::Store { .. }) if !unreadable.is_empty() => {}
            other => other?,
        }
        for (index, cause) in unreadable {
            objects[index] = Some(Err(Damage::Unreadable { name: names[index].to_owned(), cause }));
        }
        let objects: Vec<_> = objects.into_iter().flatten().collect();
        if objects.iter().any(|object| matches!(object, Err(Damage::Unreadable { .. }))) {
            self.directories("")?;
        }
        Ok(objects)
    }

    async fn download(
        &self,
        reader: &dyn ObjectStore,
        name: &str,
    ) -> object_store::Result<Result<Bytes, Damage>> {
        let content = async { reader.get(&self.path(name)).await?.bytes().await };
        match content.await {
            Ok(content) => Ok(Ok(content)),
            Err(object_store::Error::NotFound { .. }) => Ok(Err(Damage::Missing(name.to_owned()))),
            Err(error) if Cause::of(&error) == Cause::Permanent => {
                Ok(Err(Damage::Unreadable { name: name.to_owned(), cause: with_root_cause(&error) }))
            }
            Err(error) => Err(error),
        }
    }

    /// Visits the objects below a directory, after the name `offset`, with their sizes and times.
    pub(crate) fn list_names(
        &self,
        directory: &str,
        offset: Option<&str>,
        visit: &mut dyn FnMut(&str, u64, i64) -> Flow,
    ) -> Result<(), Error> {
        let directory = self.path(directory);
        // A repeated listing must not visit an object twice. A sorted one continues after the last name, and
        // any other starts again and skips the names that it has seen.
        let mut last_name: Option<String> = None;
        let mut seen = HashSet::new();
        let may_repeat = !self.retry_timeout.is_zero() && self.directory.is_none();
        self.with_retries(|| {
            let Clients { reader, is_sorted, .. } = self.clients()?;
            let resumed_after = last_name.clone();
            // A directory's listing that is made outside a runtime blocks the thread that polls it, so no
            // timeout could end it.
            let context = self.handle.enter();
            let listing = match resumed_after.as_deref().or(offset) {
                Some(offset) => reader.list_with_offset(Some(&directory), &self.path(offset)),
                None => reader.list(Some(&directory)),
            };
            drop(context);
            self.visit_listing(listing, is_sorted, &mut |name, bytes, modified_us| {
                if is_sorted {
                    // Some S3-compatible servers ignore the offset.
                    if resumed_after.as_deref().is_some_and(|after| name <= after) {
                        return Flow::Continue;
                    }
                    last_name = Some(name.to_owned());
                } else if may_repeat && !seen.insert(name.to_owned()) {
                    return Flow::Continue;
                }
                visit(name, bytes, modified_us)
            })
        })
    }

    /// Passes `listing` to `visit` one object at a time: a poll beyond the end of a page requests the next,
    /// which `visit` may not need.
    fn visit_listing(
        &self,
        mut listing: BoxStream<'_, object_store::Result<ObjectMeta>>,
        is_sorted: bool,
        visit: &mut dyn FnMut(&str, u64, i64) -> Flow,
    ) -> Result<(), Error> {
        while let Some(meta) = self.call(listing.try_next())? {
            match visit(&self.relative(&meta.location), meta.size, meta.last_modified.timestamp_micros()) {
                Flow::Stop => break,
                Flow::Beyond if is_sorted => break,
                _ => {}
            }
        }
        Ok(())
    }

    /// The names of the directories in a directory.
    pub(crate) fn directories(&self, directory: &str) -> Result<Vec<String>, Error> {
        let directory = self.path(directory);
        let listed =
            self.with_retries(|| self.call(self.clients()?.reader.list_with_delimiter(Some(&directory))))?;
        Ok(listed.common_prefixes.iter().filter_map(|path| Some(path.filename()?.to_owned())).collect())
    }

    fn relative(&self, path: &Path) -> String {
        path.prefix_match(&self.prefix).into_iter().flatten().collect::<Path>().into()
    }

    /// Deletes objects, unless they are gone already. If only the other reader can do that, it takes over.
    pub(crate) fn delete_names(&self, names: Vec<String>) -> Result<(), Error> {
        let Clients { reader, other_reader, .. } = self.clients()?;
        let (first_error, other_reader) = match (self.delete_with(&*reader, &names), other_reader) {
            (Err(error @ Error::Store { .. }), Some(other_reader)) => (error, other_reader),
            (deleted, _) => return deleted,
        };
        self.delete_with(&*other_reader, &names).map_err(|_| first_error)?;
        if let Some(clients) =
            self.clients.lock().as_mut().filter(|clients| Arc::ptr_eq(&clients.reader, &reader))
        {
            (clients.reader, clients.other_reader) = (other_reader, None);
        }
        Ok(())
    }

    fn delete_with(&self, client: &dyn ObjectStore, names: &[String]) -> Result<(), Error> {
        /// S3's limit for one request.
        const BATCH: usize = 1000;
        for batch in names.chunks(BATCH) {
            let paths: Vec<_> = batch.iter().map(|name| Ok(self.path(name))).collect();
            let deleted = client.delete_stream(futures::stream::iter(paths).boxed());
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

fn mentions_checksum(error: &Error) -> bool {
    let text = error.to_string().to_ascii_lowercase();
    text.contains("x-amz-checksum") || text.contains("content-md5")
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

/// The absolute directory that `text` names; `None` for another store.
fn directory(text: &str) -> Result<Option<PathBuf>, Error> {
    let is_url = text.split('/').next().is_some_and(|start| start.contains(':'));
    let url = if is_url {
        parse(text)?
    } else if text.is_empty() || text.starts_with('~') {
        return Err(Error::Url("expected s3://BUCKET/PREFIX, file:///DIRECTORY or a directory's path"));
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
