//! Runs a [`Replicated`] state as a [`Machine`], and checks its `snapshot` and `restore` at every command.
//!
//! Members restore too rarely for a mistake there to show in most runs. So each command is also applied to
//! *twins*, which have just restored the snapshot from before it. A new twin lacks what `snapshot` forgets,
//! and a used one keeps what `restore` fails to replace.

use crate::machine::{Check, Command, Context, Machine};
use crate::random::Random;
use bytes::Bytes;
use oxetcd_consensus::Replicated;
use std::{cell::RefCell, collections::BTreeMap, rc::Rc};

/// Precedes each command, to tell an empty one from the empty entries of leaders and of the simulator.
pub(crate) const MARK: &[u8] = b"c";

/// One member's state, with the function that makes its clients' commands.
pub(crate) struct Adapter<S: Replicated, P> {
    pub(crate) state: S,
    pub(crate) propose: Rc<P>,
    pub(crate) twins: Rc<RefCell<Twins<S>>>,
}

impl<S: Replicated, P: Fn(&S, &mut Random) -> Vec<u8>> Machine for Adapter<S, P> {
    fn request(&mut self, context: &mut Context<'_>) -> Check {
        let command = (self.propose)(&self.state, context.random);
        context.propose([MARK, &command].concat());
        context.read();
        Ok(())
    }

    fn apply(&mut self, command: Command, _: &mut Context<'_>) -> Check {
        if let Some(data) = command.data.strip_prefix(MARK) {
            self.twins.borrow_mut().apply(&mut self.state, command.index, data)?;
        }
        Ok(())
    }

    fn snapshot(&self) -> Check<Bytes> {
        Ok(self.state.snapshot()?.into())
    }

    fn restore(&mut self, snapshot: Bytes) -> Check {
        Ok(self.state.restore(&snapshot)?)
    }
}

/// Whether two outputs count as equal.
pub(crate) type SameOutput<S> = fn(&<S as Replicated>::Output, &<S as Replicated>::Output) -> bool;

const ADVICE: &str = "snapshot or restore omits a field, or apply is not deterministic";

/// Shared by the members of a run.
pub(crate) struct Twins<S: Replicated> {
    pub(crate) new_state: Box<dyn Fn() -> S>,
    same_output: SameOutput<S>,
    /// The output of the first member that has applied each index.
    outputs: BTreeMap<u64, S::Output>,
    /// Two twins that live for the whole run. They take turns, so each has missed a command when it
    /// restores.
    used: [Option<S>; 2],
}

impl<S: Replicated> Twins<S> {
    pub(crate) fn new(new_state: Box<dyn Fn() -> S>, same_output: SameOutput<S>) -> Self {
        Twins { new_state, same_output, outputs: BTreeMap::new(), used: [None, None] }
    }

    /// Applies the command at `index` to a member's `state`, and checks the result.
    fn apply(&mut self, state: &mut S, index: u64, command: &[u8]) -> Check {
        if let Some(expected) = self.outputs.get(&index) {
            if !(self.same_output)(expected, &state.apply(command)?) {
                return Err(format!("outputs differ at {index}: {ADVICE}").into());
            }
            return Ok(());
        }
        let before = state.snapshot()?;
        let output = state.apply(command)?;
        let after = state.snapshot()?;
        let mut new = (self.new_state)();
        self.used.swap(0, 1);
        for twin in [&mut new, self.used[0].get_or_insert_with(&self.new_state)] {
            restore(twin, &before, index)?;
            if !(self.same_output)(&output, &twin.apply(command)?) {
                return Err(format!("outputs differ at {index} after a restore: {ADVICE}").into());
            }
            if twin.snapshot()? != after {
                return Err(format!(
                    "states differ at {index} after a restore: {ADVICE}, or equal states give different bytes"
                )
                .into());
            }
        }
        self.outputs.insert(index, output);
        // A state can also be ahead of the snapshot: one that has survived a restart, or an initial member's
        // own.
        restore(&mut new, &before, index)
    }
}

fn restore(twin: &mut impl Replicated, snapshot: &[u8], index: u64) -> Check {
    twin.restore(snapshot)?;
    if twin.snapshot()? != snapshot {
        let advice = "restore must replace the whole state, and equal states must give equal bytes";
        return Err(format!("states differ before {index} after a restore: {advice}").into());
    }
    Ok(())
}
