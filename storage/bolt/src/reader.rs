//! The reader: buckets, lookups and scans over an untrusted file.

use crate::{
    Error, LockedFile, ReadAt, Result, Visit,
    format::{BUCKET_BYTES, u64_at},
    meta::Meta,
    page::{Bounds, Page},
    walk::{Root, Walk},
};
use std::{ops::ControlFlow, path::Path};

/// An open bbolt file.
///
/// Pages are read on demand, so the file may be larger than memory. Each scan buffers one page per tree
/// level, with its overflow pages, and reads up to 128 KiB ahead; a run of more than 1 GiB is rejected.
/// Damage in a page that is read gives an [`Error`]. Only [`Reader::check`] reads all pages.
#[derive(Debug)]
pub struct Reader<S = LockedFile> {
    source: S,
    meta: Meta,
}

impl Reader {
    /// Opens a file, under the shared lock that bbolt's readers take.
    ///
    /// # Errors
    /// [`Error::InUse`] when a writer, such as a running etcd, has it open; otherwise as [`Reader::new`].
    pub fn open(path: impl AsRef<Path>) -> Result<Reader> {
        Reader::new(LockedFile::open(path.as_ref())?)
    }

    /// Opens a file that is to be replaced, under the exclusive lock that bbolt's writers take.
    ///
    /// # Errors
    /// [`Error::InUse`] when another reader or writer has it open; else as [`Reader::new`].
    pub fn open_alone(path: impl AsRef<Path>) -> Result<Reader> {
        Reader::new(LockedFile::open_alone(path.as_ref())?)
    }

    /// The file and its lock.
    pub fn file(&self) -> &LockedFile {
        &self.source
    }
}

impl<S: ReadAt> Reader<S> {
    /// Opens the file that `source` holds. Bytes after the pages in use are ignored.
    ///
    /// # Errors
    /// When it cannot be read, is no bbolt file, is truncated, or neither meta page is valid.
    pub fn new(source: S) -> Result<Self> {
        let meta = Meta::newest(&source)?;
        Ok(Reader { source, meta })
    }

    /// A reader of the commit `meta`.
    pub(crate) fn at(source: S, meta: Meta) -> Self {
        Reader { source, meta }
    }

    /// Size up to the high-water mark, including free pages: what bbolt calls the size of a transaction.
    pub fn bytes(&self) -> u64 {
        // Cannot overflow: it was compared with the file's length.
        self.meta.high_water * self.meta.page_bytes
    }

    /// Size of its pages.
    pub fn page_bytes(&self) -> u64 {
        self.meta.page_bytes
    }

    /// Whether [`Bolt`](crate::Bolt) made the newest commit, rather than bbolt or a bulk writer that did not
    /// sign it.
    ///
    /// # Errors
    /// When the meta page cannot be read.
    #[doc(hidden)]
    pub fn is_last_commit_ours(&self) -> Result<bool> {
        self.meta.is_signed(&self.source)
    }

    /// Names of its buckets in ascending order.
    ///
    /// # Errors
    /// When the tree of buckets cannot be read or is damaged.
    pub fn buckets(&self) -> Result<Vec<Vec<u8>>> {
        let mut names = Vec::new();
        self.each_bucket(|name, _| {
            names.push(name.to_vec());
            Ok(())
        })?;
        Ok(names)
    }

    /// Whether there is a bucket of that name.
    ///
    /// # Errors
    /// As [`Reader::buckets`].
    pub fn has_bucket(&self, name: &[u8]) -> Result<bool> {
        Ok(self.find_bucket(name)?.is_some())
    }

    /// The value of `key` in a bucket, if it is there.
    ///
    /// # Errors
    /// [`Error::NoBucket`], or when a page cannot be read or is damaged.
    pub fn get(&self, bucket: &[u8], key: &[u8]) -> Result<Option<Vec<u8>>> {
        let mut walk = self.walk(self.bucket(bucket)?, key);
        let Some((page, at)) = walk.next_leaf()? else { return Ok(None) };
        if at >= page.count() || page.key(at) != key {
            return Ok(None);
        }
        Ok(Some(plain_record(page, at, bucket)?.1.to_vec()))
    }

    /// Visits a bucket's records from `from` (included) in ascending order of keys, until the visitor breaks.
    /// The slices are valid only during the call.
    ///
    /// # Errors
    /// As [`Reader::get`]. Records before a damaged page have been visited by then, exactly as they were
    /// written.
    pub fn scan<F>(&self, bucket: &[u8], from: &[u8], mut visit: F) -> Result<()>
    where
        F: FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    {
        let mut walk = self.walk(self.bucket(bucket)?, from);
        while let Some((page, first)) = walk.next_leaf()? {
            for at in first..page.count() {
                let (key, value) = plain_record(page, at, bucket)?;
                if visit(key, value).is_break() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// As [`Reader::scan`], but a missing bucket is empty. The files of older releases of etcd lack some.
    ///
    /// # Errors
    /// When a page cannot be read or is damaged.
    #[doc(hidden)]
    pub fn scan_if_present(&self, bucket: &[u8], from: &[u8], visit: &mut Visit<'_>) -> Result<()> {
        match self.scan(bucket, from, visit) {
            Err(Error::NoBucket(_)) => Ok(()),
            done => done,
        }
    }

    pub(crate) fn source(&self) -> &S {
        &self.source
    }

    pub(crate) fn into_source(self) -> S {
        self.source
    }

    pub(crate) fn meta(&self) -> &Meta {
        &self.meta
    }

    pub(crate) fn bounds(&self) -> Bounds {
        Bounds { page_bytes: self.meta.page_bytes, high_water: self.meta.high_water }
    }

    pub(crate) fn walk<'a>(&'a self, root: Root, from: &'a [u8]) -> Walk<'a, S> {
        Walk::new(&self.source, self.bounds(), root, from)
    }

    /// Root of the tree of buckets.
    pub(crate) fn root(&self) -> Root {
        Root::Page(self.meta.root)
    }

    /// Calls `visit` with each bucket's name and root.
    pub(crate) fn each_bucket(&self, mut visit: impl FnMut(&[u8], Root) -> Result<()>) -> Result<()> {
        let mut walk = self.walk(self.root(), b"");
        while let Some((page, _)) = walk.next_leaf()? {
            for at in 0..page.count() {
                visit(page.key(at), bucket_root(page, at)?)?;
            }
        }
        Ok(())
    }

    fn bucket(&self, name: &[u8]) -> Result<Root> {
        self.find_bucket(name)?.ok_or_else(|| Error::NoBucket(name.to_vec()))
    }

    pub(crate) fn find_bucket(&self, name: &[u8]) -> Result<Option<Root>> {
        let mut walk = self.walk(self.root(), name);
        match walk.next_leaf()? {
            Some((page, at)) if at < page.count() && page.key(at) == name => bucket_root(page, at).map(Some),
            _ => Ok(None),
        }
    }
}

/// Reads a bucket's header.
pub(crate) fn bucket_root(page: &Page, at: usize) -> Result<Root> {
    if !page.is_bucket(at) {
        return Err(page.damage("a record among the buckets"));
    }
    let (_, value) = page.record(at);
    if value.len() < BUCKET_BYTES {
        return Err(page.damage("a truncated bucket header"));
    }
    Ok(match u64_at(value, 0) {
        0 => Root::Inline(value[BUCKET_BYTES..].to_vec()),
        id => Root::Page(id),
    })
}

/// Key and value of an element that must not be a bucket.
#[inline]
pub(crate) fn plain_record<'a>(page: &'a Page, at: usize, bucket: &[u8]) -> Result<(&'a [u8], &'a [u8])> {
    if page.is_bucket(at) {
        return Err(Error::Nested(bucket.to_vec()));
    }
    Ok(page.record(at))
}
