//! One run, and its result.

use crate::counts::Counts;
use crate::machine::{Check, Machine};
use crate::member::Factories;
use crate::plan::Plan;
use crate::random::Random;
use crate::replicated::{Adapter, MARK, Twins};
use crate::world::World;
use oxetcd_consensus::{Replica, Replicated};
use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;

/// A cluster that is ready to run.
///
/// # Examples
/// One run of the `Counter` from the example of [`Replicated`](crate::Replicated). The same seed gives the
/// same run.
/// ```
/// # use std::io;
/// # struct Counter(u64);
/// # impl oxetcd_sim::Replicated for Counter {
/// #     type Output = u64;
/// #     fn apply(&mut self, _: &[u8]) -> io::Result<u64> { self.0 += 1; Ok(self.0) }
/// #     fn snapshot(&self) -> io::Result<Vec<u8>> { Ok(self.0.to_be_bytes().to_vec()) }
/// #     fn restore(&mut self, bytes: &[u8]) -> io::Result<()> {
/// #         self.0 = u64::from_be_bytes(bytes.try_into().map_err(io::Error::other)?);
/// #         Ok(())
/// #     }
/// # }
/// use oxetcd_sim::Simulation;
///
/// let seed = 1;
/// let simulation = Simulation::replicated_with_outputs(|| Counter(0), |_state, _random| b"increment".to_vec());
/// println!("{}", simulation.run(seed)?.counts);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Simulation {
    pub(crate) factories: Factories,
    pub(crate) steps: u64,
    pub(crate) verbose: bool,
    /// Runs instead of the random faults.
    pub(crate) drill: Option<fn(&mut World) -> Check>,
    pub(crate) replaces_member: bool,
}

impl std::fmt::Debug for Simulation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Simulation").finish_non_exhaustive()
    }
}

/// A run without a violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// A digest of all events of the run, in order.
    pub trace: u64,
    /// Event counts.
    pub counts: Counts,
}

/// A failed check, or a panic.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("seed {seed}: {what}")]
pub struct Violation {
    /// The seed that reproduces it.
    pub seed: u64,
    /// The step, and what was violated.
    pub what: String,
}

impl Simulation {
    /// A cluster whose members each begin with the empty state that `machine` makes.
    pub fn new<M: Machine + 'static>(machine: impl Fn() -> M + 'static) -> Self {
        let factories = Factories {
            machine: Box::new(move || Box::new(machine())),
            prepare: Box::new(|_| {}),
            command_prefix: b"",
        };
        Simulation { factories, steps: 1000, verbose: false, drill: None, replaces_member: false }
    }

    /// A cluster of the state that a [`Member`](oxetcd_consensus::Member) runs. `propose` makes each command.
    /// It sees the state of the proposing member, and may assert invariants of it.
    ///
    /// Each command must give the same output and the same snapshot on all members, and on further states
    /// that have just restored a snapshot. Every run ends with the replacement of a member by an empty one.
    pub fn replicated_with_outputs<S: Replicated<Output: PartialEq> + 'static>(
        state: impl Fn() -> S + 'static,
        propose: impl Fn(&S, &mut Random) -> Vec<u8> + 'static,
    ) -> Self {
        Simulation::with_twins(Twins::new(Box::new(state), PartialEq::eq), propose)
    }

    /// As [`Simulation::replicated_with_outputs`], for outputs that cannot be compared. It misses a field
    /// that `snapshot` forgets, if only outputs depend on that field.
    pub fn replicated<S: Replicated + 'static>(
        state: impl Fn() -> S + 'static,
        propose: impl Fn(&S, &mut Random) -> Vec<u8> + 'static,
    ) -> Self {
        Simulation::with_twins(Twins::new(Box::new(state), |_, _| true), propose)
    }

    fn with_twins<S: Replicated + 'static>(
        twins: Twins<S>,
        propose: impl Fn(&S, &mut Random) -> Vec<u8> + 'static,
    ) -> Self {
        let propose = Rc::new(propose);
        let twins = Rc::new(RefCell::new(twins));
        let machine = move || Adapter {
            state: (twins.borrow().new_state)(),
            propose: propose.clone(),
            twins: twins.clone(),
        };
        let mut simulation = Simulation::new(machine);
        simulation.replaces_member = true;
        simulation.factories.command_prefix = MARK;
        simulation
    }

    /// Events before the faults end; 1,000 by default.
    #[must_use]
    pub fn steps(self, steps: u64) -> Self {
        Simulation { steps, ..self }
    }

    /// Prints every event to standard error.
    #[must_use]
    pub fn verbose(self, verbose: bool) -> Self {
        Simulation { verbose, ..self }
    }

    /// Replaces the random faults by a firewall and then a dead leader, and checks that only the latter
    /// causes an election, and that writes do not wait for their timeout.
    #[doc(hidden)]
    #[must_use]
    pub fn failover_drill(self) -> Self {
        Simulation { drill: Some(World::failover_drill), ..self }
    }

    /// Replaces the random faults by the loss of a leader that promotes a learner, and checks that the others
    /// elect a successor.
    #[doc(hidden)]
    #[must_use]
    pub fn promotion_drill(self) -> Self {
        Simulation { drill: Some(World::promotion_drill), ..self }
    }

    /// Replaces the random faults by crashes and a torn write during the replacement of a voter.
    #[doc(hidden)]
    #[must_use]
    pub fn replacement_drill(self) -> Self {
        Simulation { drill: Some(World::replacement_drill), ..self }
    }

    /// Replaces the random faults by a follower without room for entries, and checks that it is not sent them
    /// again and again.
    #[doc(hidden)]
    #[must_use]
    pub fn busy_drill(self) -> Self {
        Simulation { drill: Some(World::busy_drill), ..self }
    }

    /// Calls `prepare` with every replica that starts, for example to sabotage it.
    #[must_use]
    pub fn with_replicas(mut self, prepare: impl Fn(&mut Replica<u64>) + 'static) -> Self {
        self.factories.prepare = Box::new(prepare);
        self
    }

    /// Runs the cluster through the faults of this seed. The function `check` (feature `proptest`) tries many
    /// runs, and shrinks a failure to the commands and faults that cause it.
    ///
    /// # Errors
    /// The first violation.
    pub fn run(self, seed: u64) -> Result<Outcome, Violation> {
        let what = match catch_unwind(AssertUnwindSafe(|| self.play(seed))) {
            Ok(Ok(outcome)) => return Ok(outcome),
            Ok(Err(what)) => what.to_string(),
            Err(panic) => {
                let text = panic.downcast_ref::<String>().map(String::as_str);
                format!("panic: {}", text.or(panic.downcast_ref::<&str>().copied()).unwrap_or("no message"))
            }
        };
        Err(Violation { seed, what })
    }

    fn play(self, seed: u64) -> Check<Outcome> {
        let mut random = Random::new(seed);
        let mut world = World::new(Plan::draw(&mut random), random, self.factories)?;
        world.verbose = self.verbose;
        let done = match self.drill {
            Some(drill) => drill(&mut world),
            None => (0..self.steps).try_for_each(|_| world.step()).and_then(|()| world.finish()),
        };
        let done = done.and_then(|()| {
            if self.replaces_member && self.drill.is_none() { world.replace_member() } else { Ok(()) }
        });
        done.map_err(|what| format!("step {}: {what}", world.steps))?;
        Ok(Outcome { trace: world.trace, counts: world.oracle.counts })
    }
}
