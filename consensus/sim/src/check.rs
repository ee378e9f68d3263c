//! Searches for a failure with proptest, and shrinks it (feature `proptest`).
//!
//! In [`Simulation::run`], one stream of random numbers decides everything, so leaving out one request would change
//! all that follows. Here proptest generates a *script* of requests and faults instead, and each step has a seed of
//! its own. When the shrinker removes a step, the other steps keep their commands.

use crate::machine::Check;
use crate::plan::Plan;
use crate::random::Random;
use crate::simulation::Simulation;
use crate::world::{Story, World};
use oxetcd_api::testing::proptest::{collection::vec, prelude::*};
use oxetcd_api::testing::{Failure, Mismatch, check_steps};

/// A request causes about ten events, so scripts of up to a fifth of [`Simulation::steps`] are as long as a seeded
/// run on average.
const EVENTS_PER_STEP: u64 = 5;

/// One step of a script, with the seed of its random choices.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// Draws the cluster's size, network and disks. It is only ever the first step. If the shrinker removes it, the
    /// script runs on [`Plan::simple`].
    Configure(u64),
    Request(u64),
    Fault(u64),
}

/// Runs random scripts of client requests and faults, each on a new cluster from `simulation`. State that the
/// machines of a cluster share must be created inside that closure, too.
///
/// `config` sets the number of scripts, their seed and the regression file. `Config::with_source_file(file!())` gives
/// proptest's usual file, and obeys `PROPTEST_CASES` and `PROPTEST_RNG_SEED`.
///
/// # Errors
/// The first violation, with the requests and faults that remain after shrinking, and how to replay it.
pub fn check(config: ProptestConfig, simulation: impl Fn() -> Simulation) -> Result<(), Failure> {
    let seed = || any::<u64>().no_shrink();
    let step = (0..10, seed())
        .prop_map(|(kind, seed)| if kind < 9 { Step::Request(seed) } else { Step::Fault(seed) });
    let max_steps = (simulation().steps / EVENTS_PER_STEP) as usize;
    let scripts = (seed(), vec(step.no_shrink(), 0..=max_steps))
        .prop_map(|(seed, steps)| [vec![Step::Configure(seed)], steps].concat());

    // A step's command is known only once it has run, so the report shows the story of the last run that failed.
    let story = Story::default();
    let outcome = check_steps(config, scripts, |script| {
        let previous = story.take();
        play(simulation(), script, story.clone()).map_err(Mismatch::new)?;
        story.replace(previous);
        Ok(())
    });
    outcome.map_err(|mut failure| {
        failure.steps = story.take();
        failure
    })
}

fn play(simulation: Simulation, script: &[Step], story: Story) -> Check {
    let (plan, random) = match script.first() {
        Some(&Step::Configure(seed)) => {
            let mut random = Random::new(seed);
            let plan = Plan::draw(&mut random);
            story.borrow_mut().push(format!("start a cluster with {plan:?}"));
            (plan, random)
        }
        _ => {
            story.borrow_mut().push("start three members, with a reliable network and fast disks".to_owned());
            (Plan::simple(), Random::new(0))
        }
    };
    let mut world = World::new(plan, random, simulation.factories)?;
    world.verbose = simulation.verbose;
    world.story = Some(story);
    if let Some(drill) = simulation.drill {
        return drill(&mut world);
    }
    if !matches!(script.first(), Some(Step::Configure(_))) {
        // Otherwise the shrinker would have to keep steps whose only use is to let time pass.
        world.await_leader()?;
    }
    for step in script {
        match *step {
            Step::Configure(_) => {}
            Step::Request(seed) => {
                begin_step(&mut world, seed)?;
                world.client()?;
            }
            Step::Fault(seed) => {
                begin_step(&mut world, seed)?;
                world.inject_fault()?;
            }
        }
    }
    world.note(format_args!("the faults end, and the cluster has to recover"));
    world.finish()?;
    if simulation.replaces_member {
        world.replace_member()?;
    }
    Ok(())
}

/// Lets the time before a step pass, and then makes the step's choices depend on its own seed alone.
fn begin_step(world: &mut World, seed: u64) -> Check {
    let mut random = Random::new(seed);
    world.pass(random.between(1, 2 * world.plan.client_every))?;
    world.random = random;
    Ok(())
}
