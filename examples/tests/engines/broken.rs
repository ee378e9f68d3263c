//! The contract finds broken engines, and says so in a screen or less.

use bytes::Bytes;
use oxetcd_storage::{Batch, Checkpoint, Durability, Engine, Memory, Result, Size, Table, Visit, contract};
use std::{env, panic::catch_unwind, path::Path, process::Command};

const FAULT: &str = "BROKEN_ENGINE";

struct Fault(String);

impl contract::Subject for Fault {
    type Engine = Broken;

    fn open(&self, _: &Path) -> Result<Broken> {
        Ok(Broken { fault: self.0.clone(), inner: Memory::new() })
    }
}

struct Broken {
    fault: String,
    inner: Memory,
}

impl Engine for Broken {
    fn name(&self) -> &'static str {
        "broken"
    }

    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>> {
        self.inner.get(table, key)
    }

    fn scan(&self, table: Table, from: &[u8], to: Option<&[u8]>, visit: &mut Visit<'_>) -> Result<()> {
        self.inner.scan(table, from, to, visit)
    }

    fn commit(&self, batch: &Batch, durability: Durability) -> Result<()> {
        let mut ops = batch.ops().to_vec();
        match &self.fault[..] {
            "keeps deleted keys" => ops.retain(|op| op.value.is_some()),
            "mixes tables" => {
                for op in &mut ops {
                    op.table = Table::Key;
                }
            }
            "cuts values" => {
                for value in ops.iter_mut().flat_map(|op| &mut op.value) {
                    value.truncate(400);
                }
            }
            "panics" => assert!(ops.len() < 10),
            _ => {}
        }
        self.inner.commit(&ops.into_iter().collect(), durability)
    }

    fn size(&self) -> Result<Size> {
        self.inner.size()
    }

    fn checkpoint(&self) -> Result<Box<dyn Checkpoint>> {
        if self.fault == "empty checkpoints" { Memory::new().checkpoint() } else { self.inner.checkpoint() }
    }
}

#[test]
#[ignore = "run by the test below, which reads its output"]
fn clauses_external() {
    let fault = Fault(env::var(FAULT).unwrap_or_default());
    let clauses: [fn(&Fault); 5] = [
        contract::random_histories_match_the_model,
        contract::lookups_answer_in_order,
        contract::batches_are_seen_whole,
        contract::checkpoints_stay_as_they_were,
        contract::commits_beside_defragmenting_are_kept,
    ];
    assert_eq!(clauses.iter().filter(|clause| catch_unwind(|| clause(&fault)).is_err()).count(), 0);
}

#[test]
fn contract_failure_reports_are_short() {
    for fault in ["keeps deleted keys", "mixes tables", "cuts values", "panics", "empty checkpoints"] {
        let mut test = Command::new(env::current_exe().unwrap());
        test.args(["broken::clauses_external", "--ignored"]).envs([(FAULT, fault), ("RUST_BACKTRACE", "0")]);
        let output = test.output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(!output.status.success() && text.contains("after these steps"), "{fault}: {text:.2000}");
        assert!(text.len() < 8000, "{fault}: {} bytes: {text:.2000}", text.len());
    }
}
