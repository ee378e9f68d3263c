//! Reads records by revision, from memory or else from the database. Cache misses are fetched in groups of
//! bounded size.

use crate::{Error, format::Data, shared::Shared};
use hashbrown::HashMap;
use oxetcd_api::Revision;
use oxetcd_hooks::Limit;
use std::ops::ControlFlow;

/// The most records per call to the database.
const GROUP_RECORDS: usize = 1024;
/// The most bytes per call, unless one record alone has more.
pub(crate) const GROUP_BYTES: usize = 8 << 20;

/// The state of a requested record.
pub(crate) enum Slot {
    Absent,
    Found(Data),
    /// The record must be fetched. Holds its length, if known.
    Wanted(Revision, Option<usize>),
}

/// How a read affects the cache.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Records are cached, and count as used.
    Lookup,
    /// Fetched records are cached for their first use.
    Prefetch,
    /// The cache does not change.
    Scan,
}

impl Shared {
    /// Looks up the records of `keys` in memory.
    pub(crate) fn slots(&self, keys: &[&[u8]]) -> Vec<Slot> {
        let local = self.local.read();
        let slot = |key: &&[u8]| {
            let parsed = Revision::from_bytes(key);
            let Some((revision, _)) = parsed.filter(|(revision, _)| revision.main >= 0 && revision.sub >= 0)
            else {
                return Slot::Absent;
            };
            if local.removed.hides(revision, local.commits) {
                return Slot::Absent;
            }
            match local.get(revision, true) {
                Some(data) => Slot::Found(data.clone()),
                None if revision.main <= local.stored_main => Slot::Wanted(revision, None),
                None => Slot::Absent,
            }
        };
        keys.iter().map(slot).collect()
    }

    /// Visits the records of `slots` in order. Fetches only as far as `visit` goes, about `group_bytes` at a
    /// time.
    pub(crate) fn read(
        &self,
        mut slots: Vec<Slot>,
        (purpose, group_bytes): (Purpose, usize),
        visit: &mut dyn FnMut(usize, Option<Data>) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, Error> {
        for at in 0..slots.len() {
            while matches!(slots[at], Slot::Wanted(..)) {
                let end = slots.len().min(at + Limit::DatastorePageRecords.cap(GROUP_RECORDS));
                self.fetch(&mut slots[at..end], purpose, group_bytes)?;
            }
            let data = match std::mem::replace(&mut slots[at], Slot::Absent) {
                Slot::Found(data) => Some(data),
                Slot::Absent | Slot::Wanted(..) => None,
            };
            if visit(at, data).is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Fetches the next group of wanted slots in one database call. A record that is too long for the group
    /// stays wanted, with its length now known.
    fn fetch(&self, slots: &mut [Slot], purpose: Purpose, group_bytes: usize) -> Result<(), Error> {
        let (revisions, len_max) = next_group(slots, group_bytes);
        let fetched = self.call(|store| store.fetch(&revisions, len_max))?;
        if fetched.len() < revisions.len() {
            // A missing row is really absent only if the leader was still keeping this member's records.
            self.check_registered()?;
        }
        let fetched: HashMap<_, _> = fetched.into_iter().map(|record| (record.revision, record)).collect();
        let mut local = (purpose != Purpose::Scan).then(|| self.local.write());
        for slot in slots {
            let Slot::Wanted(revision, _) = *slot else { continue };
            match fetched.get(&revision).map(|record| (record, record.data.clone())) {
                Some((record, Some(bytes))) => {
                    let data = Data { tombstone: record.tombstone, bytes };
                    if let Some(local) = &mut local {
                        local.cache.insert(revision, data.clone(), purpose == Purpose::Lookup);
                    }
                    *slot = Slot::Found(data);
                }
                Some((record, None)) => *slot = Slot::Wanted(revision, Some(record.len)),
                None if revisions.binary_search(&revision).is_ok() => *slot = Slot::Absent,
                None => {}
            }
        }
        Ok(())
    }
}

/// The revisions to request, in order, and the length above which a record is only measured.
fn next_group(slots: &[Slot], group_bytes: usize) -> (Vec<Revision>, usize) {
    let mut wanted = slots.iter().filter_map(|slot| match slot {
        Slot::Wanted(revision, len) => Some((*revision, *len)),
        Slot::Absent | Slot::Found(_) => None,
    });
    let Some((first, first_len)) = wanted.next() else { return (Vec::new(), 0) };
    let mut revisions = vec![first];
    let len_max = if let Some(mut bytes) = first_len {
        for (revision, len) in wanted.map_while(|(revision, len)| Some((revision, len?))) {
            if bytes + len > group_bytes {
                break;
            }
            bytes += len;
            revisions.push(revision);
        }
        bytes
    } else {
        revisions.extend(wanted.filter(|(_, len)| len.is_none()).map(|(revision, _)| revision));
        group_bytes / revisions.len()
    };
    revisions.sort_unstable();
    revisions.dedup();
    (revisions, len_max)
}
