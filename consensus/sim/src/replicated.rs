//! Runs a [`Replicated`] state as a [`Machine`].

use crate::machine::{Check, Command, Context, Machine};
use crate::random::Random;
use bytes::Bytes;
use oxetcd_consensus::Replicated;
use std::rc::Rc;

/// Precedes each command, to tell an empty one from the empty entries of leaders and of the simulator.
const MARK: &[u8] = b"c";

pub(crate) struct Adapter<S, P> {
    pub(crate) state: S,
    pub(crate) propose: Rc<P>,
}

impl<S: Replicated, P: Fn(&S, &mut Random) -> Vec<u8>> Machine for Adapter<S, P> {
    fn request(&mut self, context: &mut Context<'_>) -> Check {
        let command = (self.propose)(&self.state, context.random);
        context.propose([MARK, &command].concat());
        context.read();
        Ok(())
    }

    fn apply(&mut self, command: Command, _: &mut Context<'_>) -> Check {
        if let Some(command) = command.data.strip_prefix(MARK) {
            self.state.apply(command)?;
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
