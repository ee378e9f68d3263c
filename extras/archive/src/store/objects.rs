//! The core's view of a [`Store`]: names become typed objects, and other objects are neither read nor
//! deleted.

use super::{Store, retry::Cause};
use crate::{
    error::Error,
    format::{HEADS, HistoryId, ROOT, Segment},
    protocol::{Directory, Flow, Object, Objects, Stored},
};
use bytes::Bytes;

impl Objects for Store {
    fn is_permanent_refusal(error: &Error) -> bool {
        matches!(error, Error::Store { source, .. } if Cause::of(source.as_ref()) == Cause::Permanent)
    }

    async fn histories(&self) -> Result<Vec<HistoryId>, Error> {
        Ok(self.directories(ROOT)?.iter().filter_map(|name| HistoryId::parse(name)).collect())
    }

    async fn list(
        &self,
        directory: Directory,
        visit: &mut dyn FnMut(Stored<Object>) -> Flow,
    ) -> Result<(), Error> {
        let (directory, index) = match directory {
            Directory::Heads => (HEADS.to_owned(), 0),
            Directory::HeadsOf(history, index) => (format!("{HEADS}/{history}"), index),
            Directory::Bases(history, index) => (history.bases(), index),
            Directory::Log(history, index) => (history.log(), index),
        };
        let offset = (index > 0).then(|| format!("{directory}/{index:020}"));
        self.list_names(&directory, offset.as_deref(), &mut |name, bytes, modified_us| {
            // Filters by `offset` again, because some S3-compatible servers ignore it.
            let object = Object::parse(name).filter(|_| offset.as_deref().is_none_or(|offset| name > offset));
            object.map_or(Flow::Continue, |object| visit(Stored { object, bytes, modified_us }))
        })
    }

    async fn put_head(&self, head: Segment) -> Result<(), Error> {
        self.put(&head.head_name(), Bytes::new())
    }

    async fn delete(&self, objects: &[Object]) -> Result<(), Error> {
        self.delete_names(objects.iter().map(Object::name).collect())
    }
}
