//! Downloads objects ahead of their use, in bounded memory, and checks them.

use crate::{
    error::{Damage, Error},
    format::{self, Identities, Mark, Part, Record, Segment, Sum},
    protocol::{Catalog, Stored},
    store::Store,
};
use bytes::Bytes;
use prost::Message;
use std::{sync::mpsc, thread};

/// The limits of the objects that are downloaded together.
const GROUP_OBJECTS: usize = 16;
const GROUP_BYTES: u64 = 8 << 20;

/// A segment or a part of a base.
pub(super) struct Object {
    pub(super) name: String,
    stem: String,
    pub(super) sum: Sum,
    pub(super) bytes: u64,
    /// Where it ends.
    pub(super) mark: Mark,
    /// Where a segment starts; `None` for a part.
    pub(super) after: Option<Mark>,
}

impl Object {
    pub(super) fn part(stored: &Stored<Part>) -> Object {
        let part = stored.object;
        let bytes = stored.bytes;
        Object { name: part.name(), stem: part.stem(), sum: part.sum, bytes, mark: part.mark, after: None }
    }

    pub(super) fn segment(stored: &Stored<Segment>) -> Object {
        let segment @ Segment { sum, after, last, .. } = stored.object;
        let bytes = stored.bytes;
        Object { name: segment.name(), stem: segment.stem(), sum, bytes, mark: last, after: Some(after) }
    }

    pub(super) fn all(catalog: &Catalog) -> Vec<Object> {
        let parts = catalog.complete_bases().flat_map(|(_, base)| &base.0).map(Object::part);
        parts.chain(catalog.segments.iter().map(Object::segment)).collect()
    }

    pub(super) fn decode(&self, stored: &[u8], identities: &Identities) -> Result<Bytes, Error> {
        format::decode(&self.name, self.sum, stored, identities)
    }

    /// Decodes it, and checks that a segment's records are those that its name promises.
    pub(super) fn check(&self, stored: &[u8], identities: &Identities) -> Result<(), Error> {
        self.records(self.decode(stored, identities)?, |_, _, _| Ok(()))
    }

    /// Visits the records of a segment, each with the marks around it.
    pub(super) fn records(
        &self,
        mut plain: Bytes,
        mut visit: impl FnMut(Mark, Record, Mark) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let Some(mut mark) = self.after else { return Ok(()) };
        let malformed = || Error::from(Damage::Malformed(self.name.clone()));
        while !plain.is_empty() {
            let record = Record::decode_length_delimited(&mut plain).map_err(|_| malformed())?;
            if record.index.checked_sub(1) != Some(mark.index) {
                return Err(malformed());
            }
            let before = mark;
            mark = mark.advance(&record);
            visit(before, record, mark)?;
        }
        if mark == self.mark { Ok(()) } else { Err(malformed()) }
    }

    fn verified(&self, stored: Result<Bytes, Damage>) -> Result<Bytes, Error> {
        let stored = stored?;
        match format::checksum(&self.stem, &stored) == self.sum.hash {
            true => Ok(stored),
            false => Err(Damage::Checksum(self.name.clone()).into()),
        }
    }
}

/// Downloads `objects`, and runs `prepare` on their stored bytes, on another thread. Calls `visit` for each
/// in order, with the result or the object's [`Damage`].
pub(super) fn each<T: Send>(
    store: &Store,
    objects: &[Object],
    prepare: impl Fn(&Object, &[u8]) -> Result<T, Error> + Send,
    mut visit: impl FnMut(&Object, Result<T, Error>) -> Result<(), Error>,
) -> Result<(), Error> {
    let store = &store.child();
    let (sender, prepared) = mpsc::sync_channel(1);
    let fetch = move || {
        let mut rest = objects;
        while !rest.is_empty() {
            let group;
            (group, rest) = rest.split_at(group_len(rest));
            let names: Vec<_> = group.iter().map(|object| object.name.as_str()).collect();
            for (object, stored) in group.iter().zip(store.get(&names)?) {
                store.check_cancelled()?;
                let content = object.verified(stored).and_then(|stored| prepare(object, &stored));
                sender.send((object, content)).map_err(|_| Error::Cancelled)?;
            }
        }
        Ok(())
    };
    thread::scope(|scope| {
        let fetching = thread::Builder::new().name("fetch".into()).spawn_scoped(scope, fetch)?;
        let visited = prepared.into_iter().try_for_each(|(object, content)| visit(object, content));
        store.cancel();
        visited.and(fetching.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    })
}

fn group_len(objects: &[Object]) -> usize {
    let mut bytes = 0;
    let fits = objects.iter().take(GROUP_OBJECTS).take_while(|object| {
        bytes += object.bytes;
        bytes <= GROUP_BYTES
    });
    fits.count().max(1)
}
