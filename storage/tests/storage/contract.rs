//! The exported contract against engines that spoil records when they reopen.

use bytes::Bytes;
use oxetcd_storage::{
    Batch, Checkpoint, Durability, Engine, Memory, Op, Result, Size, Table, Visit,
    contract::{self, Subject},
};
use std::{
    fs,
    panic::catch_unwind,
    path::Path,
    sync::{Arc, Mutex},
};

type Journal = Arc<Mutex<Vec<Op>>>;

/// Replays the journal of the latest directory through a planted bug.
struct Replaying(Journal, fn(&mut Op));

impl Subject for Replaying {
    type Engine = Journaled;

    fn open(&self, dir: &Path) -> Result<Journaled> {
        let mut journal = self.0.lock().unwrap();
        if fs::File::create_new(dir.join("journal")).is_ok() {
            journal.clear();
        }
        journal.iter_mut().for_each(self.1);
        let tables = Memory::new();
        tables.commit(&journal.iter().cloned().collect(), Durability::Buffered)?;
        Ok(Journaled(tables, self.0.clone()))
    }
}

struct Journaled(Memory, Journal);

impl Engine for Journaled {
    fn name(&self) -> &'static str {
        "journaled"
    }

    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>> {
        self.0.get(table, key)
    }

    fn scan(&self, table: Table, from: &[u8], to: Option<&[u8]>, visit: &mut Visit<'_>) -> Result<()> {
        self.0.scan(table, from, to, visit)
    }

    fn commit(&self, batch: &Batch, durability: Durability) -> Result<()> {
        self.0.commit(batch, durability).inspect(|()| self.1.lock().unwrap().extend_from_slice(batch.ops()))
    }

    fn size(&self) -> Result<Size> {
        self.0.size()
    }

    fn checkpoint(&self) -> Result<Box<dyn Checkpoint>> {
        self.0.checkpoint()
    }
}

#[test]
fn suite_catches_corruption_on_reopen() {
    let passes = |bug: fn(&mut Op)| {
        catch_unwind(|| contract::keys_and_values_have_their_limits(&Replaying(Journal::default(), bug)))
            .is_ok()
    };
    assert!(passes(|_| {}));
    assert!(!passes(|op| op.value.iter_mut().for_each(|value| value.truncate(1 << 20))));
    assert!(!passes(|op| op.key.truncate(4096)));
    assert!(!passes(|op| _ = op.value.take_if(|value| value.is_empty())));
}

#[test]
#[should_panic = "after these steps"]
fn random_histories_have_values_above_64_kib() {
    let cut = |op: &mut Op| op.value.iter_mut().for_each(|value| value.truncate(1 << 16));
    contract::random_histories_match_the_model(&Replaying(Journal::default(), cut));
}
