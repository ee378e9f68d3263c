//! Runs a [`Replicated`] state as a [`Machine`].

use crate::machine::{Check, Command, Context, Machine};
use crate::random::Random;
use crate::twins::Twins;
use bytes::Bytes;
use oxetcd_consensus::Replicated;
use std::{cell::RefCell, rc::Rc};

/// Precedes each command, to tell an empty one from the empty entries of leaders and of the simulator.
pub(crate) const MARK: &[u8] = b"c";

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
