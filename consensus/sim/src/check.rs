//! Searches for a failure with proptest, and shrinks it (feature `proptest`).
//!
//! In [`Simulation::run`], one stream of random numbers decides everything, so leaving out one request would
//! change all that follows. Here proptest generates a *script* of requests and faults instead, and each step
//! has a time and a seed of its own. When the shrinker removes a step, the other steps keep their times and
//! their commands.

use crate::machine::Check;
use crate::plan::Plan;
use crate::random::Random;
use crate::simulation::Simulation;
use crate::world::{Story, World};
use oxetcd_api::testing::proptest::{collection::vec, prelude::*};
use oxetcd_api::testing::{Failure, Mismatch, check_steps};

/// A request causes about ten events, so scripts of up to a fifth of [`Simulation::steps`] are as long as a
/// seeded run on average.
const EVENTS_PER_STEP: u64 = 5;
/// A script lasts for this long per step that it may have, after a start in which the first leader is
/// elected.
const STEP_MS: u64 = 25;
const START_MS: u64 = 1000;

/// One step of a script, with the seed of its random choices.
#[derive(Clone, Copy, Debug)]
struct Step {
    at_ms: u64,
    action: Action,
    seed: u64,
}

#[derive(Clone, Copy, Debug)]
enum Action {
    /// Draws the cluster's size, network and disks. It is only ever the first step. If the shrinker removes
    /// it, the script runs on [`Plan::simple`].
    Configure,
    Request,
    Fault,
}

/// Runs random scripts of client requests and faults, each on a new cluster from `simulation`. State that the
/// machines of a cluster share must be created inside that closure, too.
///
/// `config` sets the number of scripts, their seed and the regression file.
/// `Config::with_source_file(file!())` gives proptest's usual file, and obeys `PROPTEST_CASES` and
/// `PROPTEST_RNG_SEED`.
///
/// # Errors
/// The first violation, with the requests and faults that remain after shrinking, and how to replay it.
pub fn check(config: ProptestConfig, simulation: impl Fn() -> Simulation) -> Result<(), Failure> {
    let max_steps = simulation().steps / EVENTS_PER_STEP;
    let action = prop_oneof![9 => Just(Action::Request), 1 => Just(Action::Fault)];
    let step = (0..START_MS + max_steps * STEP_MS, action, any::<u64>())
        .prop_map(|(at_ms, action, seed)| Step { at_ms, action, seed });
    let steps = vec(step.no_shrink(), 0..=max_steps as usize);
    let scripts = (any::<u64>().no_shrink(), steps).prop_map(|(seed, mut steps)| {
        steps.sort_by_key(|step| step.at_ms);
        steps.insert(0, Step { at_ms: 0, action: Action::Configure, seed });
        steps
    });

    // A step's command is known only once it has run, so the report shows the story of the last run that
    // failed.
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
        Some(&Step { action: Action::Configure, seed, .. }) => {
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
    for step in script {
        world.pass(step.at_ms - world.now)?;
        world.random = Random::new(step.seed);
        match step.action {
            Action::Configure => {}
            Action::Request => world.client()?,
            Action::Fault => world.inject_fault()?,
        }
    }
    world.note(format_args!("the faults end, and the cluster has to recover"));
    world.finish()?;
    if simulation.replaces_member {
        world.replace_member()?;
    }
    Ok(())
}
